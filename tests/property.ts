/** Re-exports fast-check, configured with the tests' fixed seed. */
import fc from "fast-check";
import { SEED } from "./seed.ts";

fc.configureGlobal({ seed: SEED });

export default fc;

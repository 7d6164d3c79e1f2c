/** A third of the broken situations in `situations/table.ts`. */
import { testSituations } from "./play.ts";

testSituations(2);

/** A third of the broken situations in `situations/table.ts`. */
import { testSituations } from "./situations/play.ts";

testSituations(1);

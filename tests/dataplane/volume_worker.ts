/** A Worker module that runs the real data plane, without loading the command line. */
import { serveDataPlane } from "../../src/dataplane/worker.ts";

serveDataPlane();

/**
 * The tests of `bascule apply` that also run on the older system. This is not part of `site.ts`, because
 * the runner expects long tests in every file that imports `long.ts`.
 */
import { long } from "../../long.ts";
import { siteTest } from "./site.ts";

/** Defines a test on Debian 13, and a long test that repeats it on the system of this machine. */
export const siteTestOnBothSystems: typeof siteTest = (name, body, options) => {
  siteTest(name, body, options);
  long(siteTest)(`${name} (this machine)`, body, { ...options, system: "this machine" });
};

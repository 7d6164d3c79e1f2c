/** The types of the model of health. They are defined beside the status document, which has them. */
export type * from "../health_types.ts";

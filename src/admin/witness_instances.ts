/** The location of the witnesses that run as instances of a systemd template. */

/** The directory that has the files of each instance of bascule-witness@.service in a subdirectory. */
export const WITNESS_INSTANCES = "/etc/bascule/witness";

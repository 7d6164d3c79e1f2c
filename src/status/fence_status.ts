/** The part of the status document that describes fence devices. */

/** A fence device or command of another node, as the answering node last found it. */
export interface FenceDeviceStatus {
  /** The node whose power it controls. */
  readonly node: string;
  /** The position of its method in the node's `fence`, from 0. */
  readonly method: number;
  readonly device: string;
  /**
   * `wrong` means that the device reports the power as off while the node is sending heartbeats.
   */
  readonly state: "unchecked" | "on" | "off" | "wrong" | "failed";
  /** The reason for the device's failure, or an empty string. */
  readonly detail: string;
}

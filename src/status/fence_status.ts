/** The part of the status document that describes fence devices. */

/** A fence device or command of another node, as the answering node last found it. */
export interface FenceDeviceStatus {
  /** The node whose power it controls. */
  readonly node: string;
  /** The position of its method in the node's `fence`, from 0. */
  readonly method: number;
  readonly device: string;
  /** `wrong`: it reports that the power is off, but the node is sending heartbeats. */
  readonly state: "unchecked" | "on" | "off" | "wrong" | "failed";
  /** Why it has failed; otherwise empty. */
  readonly detail: string;
}

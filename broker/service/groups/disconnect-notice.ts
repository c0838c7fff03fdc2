// What the members of a consumer group or a share group are told about one that has disconnected.

import { parseProcessTag } from '../../../wire/transport/process-tag.ts'

export interface DisconnectNotice {
  /** Members on the receiver's machine, which it may remove if their processes have exited. */
  readonly disconnected: readonly string[]
  readonly warning?: string
}

/** A wait for a member that has disconnected. */
export interface Wait {
  /** Names the group and the member. */
  readonly subject: string
  /** The member's client id and address, if they are known. */
  readonly client: string | undefined
  readonly address: string | undefined
  readonly leftMs: number
  /** What the member holds, such as "2 partitions". */
  readonly held: string
  readonly remedy: string
}

/** The remedy for a member that exited without leaving its group. */
export const closeOnExit = 'call client.close() on SIGTERM and SIGINT'

/**
 * A key that is the same for the members on one machine; undefined if the machine is unknown. The address separates
 * clones of a running virtual machine, which share a scope.
 */
export function identifyMachine(memberId: string, address: string | undefined): string | undefined {
  const { scope } = parseProcessTag(memberId)
  return scope === undefined || address === undefined ? undefined : `${scope} ${address}`
}

/** The warning for the members that wait. */
export function describeWait({ address, client, held, leftMs, remedy, subject }: Wait): string {
  const origin = client === undefined ? '' : ` (client ${JSON.stringify(client)} at ${address})`
  const seconds = Math.max(1, Math.ceil(leftMs / 1000))
  return (
    `${subject}${origin} has disconnected but may still be running. ` +
    `Waiting about ${seconds} s for its ${held}. To avoid this wait, ${remedy}`
  )
}

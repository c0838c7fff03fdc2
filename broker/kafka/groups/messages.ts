// Requests and responses between members of a classic group and their coordinator, independent of message versions.

export interface Protocol {
  readonly name: string
  /** The member's subscription, opaque to the coordinator. */
  readonly metadata: Uint8Array
}

/** Identifies the member that sends a request. */
export interface MemberIdentity {
  readonly memberId: string
  readonly instanceId: string | null
}

export interface JoinRequest extends MemberIdentity {
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  readonly protocolType: string
  readonly protocols: readonly Protocol[]
  /**
   * A new member must first obtain its id and then rejoin with it, so that the group never waits for a member that did
   * not receive its id (KIP-394).
   */
  readonly requiresMemberId: boolean
  /** The client supports `skipAssignment` (KIP-814). */
  readonly supportsSkipAssignment: boolean
  /** Calls `fn` when the client disconnects. @returns a function that unsubscribes */
  readonly onDisconnect: (fn: () => void) => () => void
}

export interface JoinResponse {
  readonly errorCode: number
  readonly memberId: string
  readonly generationId?: number
  readonly protocolType?: string | null
  readonly protocolName?: string | null
  readonly leader?: string
  readonly skipAssignment?: boolean
  readonly members?: readonly {
    readonly memberId: string
    readonly instanceId: string | null
    readonly metadata: Uint8Array
  }[]
}

export interface SyncRequest extends MemberIdentity {
  readonly generationId: number
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignments: readonly { readonly memberId: string; readonly assignment: Uint8Array }[]
  readonly onDisconnect: (fn: () => void) => () => void
}

export interface SyncResponse {
  readonly errorCode: number
  readonly protocolType?: string
  readonly protocolName?: string
  readonly assignment?: Uint8Array
}

export interface MemberDescription {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  readonly metadata: Uint8Array
  readonly assignment: Uint8Array
}

/** Limit on one group's subscriptions, including all assignors that its members offer. */
export const subscriptionBytesMax = 4 << 20

export const noBytes = new Uint8Array(0)

export function joinError({ memberId }: MemberIdentity, errorCode: number): JoinResponse {
  return { errorCode, memberId }
}

// The cases of one API. Each runs in all versions that both brokers support.

import type { Api } from '../../../../wire/kafka/codec/api.ts'
import type { AnyApi } from '../../../support/broker/kafka/codec/schemas.ts'
import type { Side } from '../../../support/kafka/side.ts'

export interface Case {
  (side: Side): Promise<unknown>
  /** The case writes, so it needs its own partition. */
  readonly writes?: true
}

/** Marks a case that gets its own `found.fresh`; the other cases share an empty partition. */
export function writing(run: (side: Side) => Promise<unknown>): Case {
  return Object.assign((side: Side) => run(side), { writes: true } as const)
}

export interface Suite {
  readonly api: AnyApi
  /** By a short description of the request. */
  readonly cases: Readonly<Record<string, Case>>
}

export function suite<Q, R>(api: Api<Q, R>, cases: Suite['cases']): Suite {
  return { api, cases }
}

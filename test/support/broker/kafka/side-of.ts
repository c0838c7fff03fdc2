// A raw client of a broker under test.

// A broker imports it on the first request, and under load vitest needs longer for that than the client waits.
import '../../../../broker/kafka/adapter.ts'
import type { Api } from '../../../../wire/kafka/codec/api.ts'
import { apiVersions } from '../../../../wire/kafka/messages/cluster.ts'
import { type Decoded, type Loose, Side, type Topic } from '../../kafka/side.ts'
import type { AnyApi } from './codec/schemas.ts'

const nowhere = { name: '', topicId: '' }

/** `own` is the prefix of generated names. The client's group members subscribe to `full`. */
export function sideOf(
  { broker }: { readonly broker: { readonly port: number } },
  { full = nowhere, own = 'test' }: { readonly full?: Topic; readonly own?: string } = {},
): Side {
  const tested = { api: apiVersions as AnyApi, version: 4, own }
  return new Side(`127.0.0.1:${broker.port}`, tested, { full, fresh: { ...nowhere, index: 0 } })
}

/** Runs `work` with a raw client of the broker at `url`. */
export async function withSide<T>(
  url: string | undefined,
  work: (side: Side) => Promise<T>,
): Promise<T> {
  const side = sideOf({ broker: { port: Number(new URL(url as string).port) } })
  return work(side).finally(() => side.close())
}

/** Unlike `side.request`, it does not retry after a retriable error. */
export async function requestOnce<Q, R>(
  side: Side,
  api: Api<Q, R>,
  request: Loose<Q>,
  version: number,
): Promise<Decoded<R>> {
  const outcome = await (await side.raw()).send(api, version, request)
  if ('none' in outcome) throw new Error(`${api.name} got no response`)
  return outcome.answer as Decoded<R>
}

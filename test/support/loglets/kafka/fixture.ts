// Kafka loglets for the conformance suite. Each handle has its own provider, like a process of its own.

import type { LogletFixture } from '../../../../loglets/conformance/index.ts'
import type { Loglet, LogletParams } from '../../../../loglets/contract.ts'
import {
  KafkaLogletProvider,
  type KafkaProviderOptions,
} from '../../../../loglets/kafka/kafka-provider.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'

export const paramsOf = (address: string): LogletParams => ({ kind: 'kafka', options: {}, address })

export function kafkaFixture(
  address: () => string,
  options: Pick<KafkaProviderOptions, 'connect'> & Partial<KafkaProviderOptions>,
): LogletFixture {
  return async () => {
    const params = paramsOf(address())
    const providers: KafkaLogletProvider[] = []
    const ids = new Map<Loglet, string>()
    const handle = async (verb: 'create' | 'open', id: string): Promise<Loglet> => {
      const provider = new KafkaLogletProvider({ clock: nodeClock, random: nodeRandom, ...options })
      providers.push(provider)
      const loglet = await provider[verb](id, params)
      ids.set(loglet, id)
      return loglet
    }
    const open = (loglet: Loglet): Promise<Loglet> => handle('open', ids.get(loglet) as string)
    return {
      durable: true,
      create: (id = `000000-${nodeRandom.hex(6)}`) => handle('create', id),
      reopen: open,
      openAnother: open,
      openAbsent: () => handle('open', '000099-abcdef'),
      cleanup: async () => {
        for (const loglet of ids.keys()) await loglet.close()
        for (const id of new Set(ids.values())) await providers[0]?.remove(id, params)
        for (const provider of providers) await provider.close()
      },
    }
  }
}

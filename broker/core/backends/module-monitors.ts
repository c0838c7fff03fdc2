// Tracks whether the storage backends of loglet modules respond. The broker does not see their requests, so it probes
// each address that the chain uses.

import type { Chain } from '../../../loglets/chain.ts'
import type { LogletProvider } from '../../../loglets/contract.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { leafOf, parseSpec } from '../../../loglets/spec.ts'
import { abortable } from '../../../wire/async/abortable.ts'
import type { Task } from '../host/background-tasks.ts'
import { BackendMonitor } from './backend-monitor.ts'

const probeIntervalMs = 2000
const probeTimeoutMs = 30_000

export class ModuleMonitors {
  readonly kind: string
  private readonly provider: LogletProvider
  private readonly byAddress = new Map<string, BackendMonitor>()
  private readonly probing = new Set<string>()

  constructor(provider: LogletProvider) {
    this.kind = provider.kind
    this.provider = provider
  }

  monitors(): readonly BackendMonitor[] {
    return [...this.byAddress.values()]
  }

  task(chain: () => Chain): Task {
    return {
      name: `${this.kind}-probe`,
      consequence: 'an outage of the storage backend may go unnoticed',
      intervalMs: probeIntervalMs,
      run: async () => this.probeAll(chain()),
    }
  }

  /** Does not wait for the probes, so that one without a response delays neither the others nor a shutdown. */
  private probeAll({ segments, checkpoints = [] }: Chain): void {
    const { kind, provider, byAddress, probing } = this
    const specs = new Set([...segments, ...checkpoints].map(({ spec }) => spec))
    const leaves = [...specs]
      .map(spec => leafOf(parseSpec(spec)))
      .filter(leaf => leaf.kind === kind)
    const used = new Map(leaves.map(leaf => [leaf.address ?? '', leaf]))
    for (const address of byAddress.keys()) if (!used.has(address)) byAddress.delete(address)
    for (const [address, params] of used) {
      if (probing.has(address)) continue
      const name = address === '' ? kind : `${kind} at ${address}`
      const monitor = byAddress.get(address) ?? new BackendMonitor(name, nodeClock)
      byAddress.set(address, monitor)
      probing.add(address)
      // `prove` may write.
      const probe = async (): Promise<unknown> =>
        provider.list?.(params) ?? provider.prove?.(params)
      const done = (): boolean => probing.delete(address)
      // The monitor reports the error.
      monitor
        .watch(abortable(probe(), AbortSignal.timeout(probeTimeoutMs)), () => true)
        .then(done, done)
    }
  }
}

// Fake servers and the stores that use them, closed after each test.

import { onTestFinished } from 'vitest'
import { parseEtcdAddress } from '../../../loglets/etcd/address.ts'
import type { EtcdOptions } from '../../../loglets/etcd/client.ts'
import { type EtcdStore, openEtcdStore } from '../../../loglets/etcd/etcd-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { FakeCluster, FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'

/** Registers a resource to be closed after the test, in reverse order. */
export function keep<T extends { close(): Promise<void> }>(each: T): T {
  onTestFinished(() => each.close())
  return each
}

/** Servers of one cluster. */
export async function startFakes(count: number): Promise<readonly FakeEtcd[]> {
  const cluster = new FakeCluster()
  const fakes: FakeEtcd[] = []
  for (let i = 0; i < count; i++) fakes.push(keep(await FakeEtcd.start(cluster)))
  return fakes
}

export function optionsFor(hosts: readonly string[], more: Partial<EtcdOptions> = {}): EtcdOptions {
  return { address: parseEtcdAddress(`${hosts.join()}/log`), clock: nodeClock, ...more }
}

export function storeOn(fakes: readonly FakeEtcd[], more: Partial<EtcdOptions> = {}): EtcdStore {
  return keep(
    openEtcdStore(
      optionsFor(
        fakes.map(({ host }) => host),
        more,
      ),
    ),
  )
}

export const bytes = (text: string): readonly Uint8Array[] => [new TextEncoder().encode(text)]

export const textOf = (found: Uint8Array | undefined): string | undefined =>
  found && Buffer.from(found).toString()

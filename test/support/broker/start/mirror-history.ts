// A broker in this process whose log has no history window, and whose mirror has one.

import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import type { HistoryWindow } from '../../../../wire/responses/history.ts'
import { until } from '../../until.ts'
import { withClient } from '../cluster/storage-brokers.ts'
import { type Mirrored, mirrored, untilMirrored } from './mirrored.ts'

export const hourMs = 3_600_000
/** The mirror stores its checkpoints, and so follows a trim, at this rate. */
export const frequentChecks = { retentionCheckIntervalMs: 100 }

/** Its mirror flushes at once, so each write that is awaited with `untilMirrored` has its own block. */
export async function withMirrorWindow(options: StartBrokerOptions = {}): Promise<Mirrored> {
  const setup = await mirrored('primary', { ...frequentChecks, historyMs: 0, ...options })
  const { primary, spec } = setup
  await primary.broker.changeMirror({ action: 'start', spec: `${spec()}&flush=10ms` })
  await setMirrorWindow(primary, hourMs)
  await untilMirrored(primary)
  return setup
}

export function setMirrorWindow({ broker }: RunningBroker, mirrorWindowMs: number): Promise<void> {
  return broker.undo.setWindow({ mirrorWindowMs }, { kind: 'setWindow' })
}

export function mirrorWindowOf({ broker }: RunningBroker): HistoryWindow | undefined {
  return broker.undo.describe().mirror
}

/** Deletes the topic `t`. @returns the moment before that */
export async function deleteTopic(running: RunningBroker): Promise<{ readonly event: number }> {
  await withClient(running, client => client.admin().deleteTopic('t'))
  return { event: running.broker.undo.events.at(-1)?.id ?? 0 }
}

/** Like {@link deleteTopic}, and trims the whole log. */
export async function deleteAndTrim(running: RunningBroker): Promise<{ readonly event: number }> {
  const { broker } = running
  const asOf = await deleteTopic(running)
  const { applied } = broker
  // The log keeps the mirror's last entry.
  await broker.propose({ type: 'recordEvent', event: { kind: 'trimLog' } })
  await until(async () => (await broker.trimLog(applied, false)) >= applied)
  return asOf
}

/** Restores the topic `t`. */
export async function restoreTopic(
  running: RunningBroker,
  asOf: { readonly event: number } | { readonly position: number },
): Promise<void> {
  const moment = 'event' in asOf ? { before: asOf.event } : { asOf: asOf.position }
  await withClient(running, client => client.admin().restore({ topics: ['t'], ...moment }))
}

export function shortenings({ broker }: RunningBroker): readonly string[] {
  const { findings } = broker.health()
  return findings.flatMap(({ code, text }) => (code === 'HISTORY_SHORTENED' ? text : []))
}

/** `Chain.historyEnd` of the mirror. */
export function historyEndOf({ s3 }: Pick<Mirrored, 's3'>): number {
  const [, end = 0] = /"historyEnd":(\d+)/.exec(String(s3.objects.get('log/metastore'))) ?? []
  return Number(end)
}

export function isInBucket({ s3 }: Pick<Mirrored, 's3'>, value: string): boolean {
  return [...s3.objects.values()].some(object => object.includes(value))
}

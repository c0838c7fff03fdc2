// The settings that follow from `storage`, which keeps the log and the metastore in a bucket
// (docs/reference/start-plans.md, "Brokers on a bucket").

import { networkInterfaces } from 'node:os'
import { asOfForms, parseMoment } from '../../../wire/text/as-of.ts'
import { invalidConfig } from './setting-value.ts'
import type { SettingName } from './settings-table.ts'

/**
 * Sets the settings that `storage` implies. An explicit value must agree with it, so resolved settings resolve again.
 * @throws INVALID_CONFIG
 */
export function applyStorageDefaults(
  resolved: Record<string, unknown>,
  isExplicit: (name: SettingName) => boolean,
): void {
  const storage = String(resolved.storage)
  if (!storage.startsWith('s3://'))
    throw invalidConfig(
      `storage=${storage} is not a bucket`,
      'storage',
      'use s3://BUCKET/PREFIX; for other backends, see docs/operate/backends.md',
    )
  // `peers`, `metastore` and `logDirs` locate a log that has yet to move to the bucket (start/move-to-storage.ts).
  const hasPeers = String(resolved.peers) !== ''
  if (hasPeers && !isExplicit('metastore')) resolved.metastore = 'paxos'
  const implied: readonly (readonly [SettingName, unknown, reason: string])[] = [
    ['loglet', storage, 'the log is in the bucket'],
    ...(hasPeers ? [] : [['metastore', storage, 'the metastore is in the bucket'] as const]),
    ['roles', ['broker'], 'there are no log servers'],
    ['join', false, 'brokers join by themselves'],
  ]
  for (const [name, value, reason] of implied) {
    if (isExplicit(name) && String(resolved[name]) !== String(value))
      throw invalidConfig(
        `${name}=${String(resolved[name])} cannot be combined with storage: ${reason}`,
        name,
        `remove ${name}`,
      )
    resolved[name] = value
  }
  if (resolved.clusterSecret === '' && resolved.clusterSecretFile === '') return
  if (!isExplicit('peerHost')) resolved.peerHost = resolved.host
  // Clients learn this address from the other brokers.
  const advertised = routableAddress(String(resolved.host))
  if (advertised !== resolved.host)
    resolved.allowedHosts = [...new Set([...(resolved.allowedHosts as string[]), advertised])]
}

/** @throws INVALID_CONFIG */
export function checkAsOf({
  asOf,
  readOnly,
}: {
  readonly asOf: string
  readonly readOnly: boolean
}): void {
  if (asOf === '') return
  if (parseMoment(asOf) === undefined)
    throw invalidConfig(`asOf=${asOf} is not a moment`, 'asOf', `use ${asOfForms}`)
  if (readOnly) return
  throw invalidConfig(
    'asOf needs readOnly, because a log is never rewound',
    'asOf',
    'pass --storage s3://BUCKET/PREFIX --read-only; to bring data back into a running broker, use `logloom restore`',
  )
}

/** @throws INVALID_CONFIG for `promote` and `fromStorage` with settings that contradict them */
export function checkRecoverySettings(resolved: Readonly<Record<string, unknown>>): void {
  const { promote, readOnly, storage, node } = resolved
  const fromStorage = String(resolved.fromStorage)
  if (promote === true && (readOnly === true || (storage === '' && fromStorage === '')))
    throw invalidConfig(
      readOnly === true ? 'promote cannot be combined with readOnly' : 'promote needs storage',
      'promote',
      "pass the mirror's address as --storage, and either --promote or --read-only",
    )
  if (fromStorage === '') return
  if (!fromStorage.startsWith('s3://'))
    throw invalidConfig(
      `fromStorage=${fromStorage} is not a bucket`,
      'fromStorage',
      'use s3://BUCKET/PREFIX',
    )
  if (storage !== '' || node !== '' || String(resolved.loglet).includes('memory'))
    throw invalidConfig(
      'fromStorage needs a standalone broker with its log on disks',
      'fromStorage',
      'remove --storage, --node and --loglet; the broker can become a cluster afterwards',
    )
}

/** The address at which other machines reach a listener. For a wildcard, it is this machine's first external one. */
export function routableAddress(host: string, interfaces = networkInterfaces): string {
  if (host !== '0.0.0.0' && host !== '::') return host
  const external = Object.values(interfaces())
    .flatMap(addresses => addresses ?? [])
    .filter(({ internal, scopeid = 0 }) => !internal && scopeid === 0)
  const ipv4 = external.find(({ family }) => family === 'IPv4')
  return (ipv4 ?? (host === '::' ? external[0] : undefined))?.address ?? '127.0.0.1'
}

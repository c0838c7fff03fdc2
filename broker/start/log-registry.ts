// The kinds of loglets that a log can use. A plan validates `loglet` and `tierTo` before anything is fenced.

import type { LogletProvider } from '../../loglets/contract.ts'
import { backendOf } from '../../loglets/durability.ts'
import { parseFileSettings } from '../../loglets/file/file-provider.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { validateNativeParams } from '../../loglets/native/native-provider.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Settings } from '../core/config/settings.ts'
import { checkTierTarget } from '../core/maintenance/tiering/tier-target.ts'

export function createStandaloneRegistry(providers: readonly LogletProvider[]): LogletRegistry {
  return new LogletRegistry(providers, {
    native:
      'it needs a cluster, and one restart with --node and --peers turns this broker into one, ' +
      'with all its data (docs/operate/cluster.md, "From one broker to a cluster")',
    file: 'it needs a data directory (--data)',
  })
}

export function createClusterRegistry(providers: readonly LogletProvider[]): LogletRegistry {
  const reason = 'it keeps records on one node only'
  return new LogletRegistry(providers, { file: reason, memory: reason })
}

/** It does no I/O. @throws INVALID_CONFIG, INVALID_SPEC, {LogletSpecError} */
export function validateSpecs(
  settings: Settings,
  site: 'memory' | 'directory' | 'cluster',
  backends: readonly LogletProvider[],
): void {
  const file = site === 'directory' ? [unopened('file', 'node', parseFileSettings)] : []
  const registry =
    site === 'cluster'
      ? createClusterRegistry([unopened('native', 'cluster', validateNativeParams), ...backends])
      : createStandaloneRegistry([...file, new MemoryLogletProvider(), ...backends])
  checkTierTarget(registry, settings.tierTo, site === 'cluster' ? 'cluster' : 'process')
  if (settings.tierTo !== '') rejectLocalSpec(settings, settings.tierTo)
  registry.validate(settings.loglet)
}

/** @throws INVALID_SPEC for a loglet on the brokers' own disks, if those are only a cache */
export function rejectLocalSpec({ storage }: Pick<Settings, 'storage'>, spec: string): void {
  if (storage === '' || backendOf(spec) !== undefined) return
  throw new LogloomError(
    'INVALID_SPEC',
    `${spec} keeps records on the brokers, but with storage their directories are only a cache`,
    { spec },
    { hint: 'use a storage backend; see docs/operate/backends.md' },
  )
}

/** Validates specs for a provider whose disks or nodes are not open yet. */
function unopened(
  kind: string,
  scope: LogletProvider['scope'],
  validate: LogletProvider['validate'],
): LogletProvider {
  const fail = (): never => {
    throw new LogloomError('INTERNAL', `the ${kind} provider is not open`)
  }
  const operations = { place: fail, width: fail, create: fail, open: fail, remove: fail }
  return { kind, scope, volatile: false, validate, ...operations }
}

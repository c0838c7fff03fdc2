// Resolves and validates the broker settings listed in settings-table.ts. Precedence: flag, LOGLOOM_* variable,
// ./logloom.json, default (docs/reference/configuration.md).

import { memoryLimitBytes, scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { largeClusterNodes, largeClusterSpec } from '../../../wire/text/striping-advice.ts'
import { checkRetentionUnit } from './missing-unit.ts'
import { type RetentionChoices, retentionSettings } from './retention-defaults.ts'
import { invalidConfig, parseSettingValue } from './setting-value.ts'
import {
  type DeclaredSettings,
  type Setting,
  type SettingName,
  signatureAlgorithms,
} from './settings-table.ts'
import { applyStorageDefaults, checkAsOf, checkRecoverySettings } from './storage-defaults.ts'

export type { SettingName }

type ValueOf<S extends Setting> = S['type'] extends 'number'
  ? number
  : S['type'] extends 'boolean'
    ? boolean
    : S['type'] extends 'list'
      ? readonly string[]
      : string

export type Settings = {
  readonly [K in SettingName]: ValueOf<DeclaredSettings[K]>
} & RetentionChoices

/** A setting that is undefined has its default. */
export type OptionalSettings = { readonly [Name in keyof Settings]?: Settings[Name] | undefined }

export type PortSetting = Extract<SettingName, `${string}Port`>

export interface SettingSources {
  /** camelCase names; strings are parsed. */
  readonly flags?: Readonly<Record<string, unknown>>
  readonly env?: Readonly<Record<string, string | undefined>>
  /** The contents of logloom.json. */
  readonly file?: Readonly<Record<string, unknown>>
}

/** @throws INVALID_CONFIG */
export function resolveSettingsIn(table: DeclaredSettings, sources: SettingSources): Settings {
  const declared = Object.entries(table) as [SettingName, Setting][]
  const { flags = {}, env = {}, file = {} } = sources
  for (const key of Object.keys(file))
    if (!Object.hasOwn(table, key))
      throw invalidConfig(
        `logloom.json: unknown key ${key}`,
        key,
        'remove it; `logloom start --help-all` lists the settings',
      )
  const resolved: Record<string, unknown> = {}
  for (const [name, setting] of declared) {
    const variable = environmentName(name)
    const found: readonly [string, unknown] =
      flags[name] !== undefined
        ? [`--${flagName(name)}`, flags[name]]
        : env[variable] !== undefined
          ? [variable, env[variable]]
          : file[name] !== undefined
            ? [`logloom.json: ${name}`, file[name]]
            : ['default', setting.default]
    // A number among the flags has been resolved before, or `startBroker` has checked it.
    if (typeof flags[name] !== 'number') checkRetentionUnit(name, found[1], found[0])
    resolved[name] = parseSettingValue(found[0], found[1], setting)
  }
  // A flag cannot be changed while the broker runs, so the file adds to these lists instead of being overridden.
  for (const name of ['logDirs', 'lostLogDirs'] as const) {
    const given = resolved[name] as readonly string[]
    const inFile = parseSettingValue(`logloom.json: ${name}`, file[name] ?? [], table[name])
    resolved[name] = [...given, ...(inFile as string[]).filter(item => !given.includes(item))]
  }
  // Settings that were resolved before have a value for each name, and say which ones were chosen.
  resolved.chosenRetention =
    flags['chosenRetention'] ?? retentionSettings.filter(name => isExplicit(name, sources))
  if (!isExplicit('topicBatchBytesMax', sources))
    resolved.topicBatchBytesMax = defaultTopicBatchBytesMax(resolved as Settings, sources)
  const limitBytes = Math.min(memoryLimitBytes(), declaredMemoryLimit(resolved as Settings))
  for (const name of ['tailCacheBytes', 'logCleanerDedupeBufferSize'] as const)
    if (!isExplicit(name, sources))
      resolved[name] = scaleToMemoryLimit(resolved[name] as number, limitBytes)
  if (resolved.storage !== '') applyStorageDefaults(resolved, name => isExplicit(name, sources))
  else if (resolved.node !== '') applyClusterDefaults(resolved, sources)
  if (resolved.readOnly === true && resolved.storage === '')
    throw invalidConfig(
      'readOnly needs storage',
      'readOnly',
      'pass --storage s3://BUCKET/PREFIX; to inspect a log on disks, start a copy of its data directory',
    )
  checkRecoverySettings(resolved)
  checkAsOf(resolved as Settings)
  if (!/^(file|paxos|[a-z0-9-]+:\/\/.+)$/.test(String(resolved.metastore)))
    throw invalidConfig(
      `metastore=${String(resolved.metastore)} is not valid`,
      'metastore',
      'use file or paxos, or in a cluster a storage backend such as zookeeper://HOST,HOST/PATH',
    )
  resolved.logLevel = logLevelOf(String(resolved.logLevel))
  const settings = resolved as Settings
  checkLimits(settings)
  checkErasure(settings)
  checkSecurity(settings)
  for (const [name, { allows }] of declared) if (allows) checkPrincipals(settings, name, allows)
  checkRegistryUrl(settings.schemaRegistryUrl)
  return settings
}

const logLevels = ['fatal', 'error', 'warn', 'info', 'debug', 'trace', 'silent']

/** Also accepts `warning` and uppercase names, as other loggers do. @throws INVALID_CONFIG */
function logLevelOf(value: string): string {
  const level = value
    .trim()
    .toLowerCase()
    .replace(/^warning$/, 'warn')
  if (logLevels.includes(level)) return level
  throw invalidConfig(
    `logLevel=${value} is not valid`,
    'logLevel',
    `use one of ${logLevels.join(', ')}`,
  )
}

/** Applies the defaults that differ in a cluster. Explicit values are kept. */
function applyClusterDefaults(resolved: Record<string, unknown>, sources: SettingSources): void {
  if (!isExplicit('metastore', sources)) resolved.metastore = 'paxos'
  if (isExplicit('loglet', sources)) return
  // Without a log server, the only place for the log is the metastore's storage backend.
  const hasNoLogServer = !(resolved.roles as readonly string[]).includes('logserver')
  const isOnBackend = String(resolved.metastore).includes('://')
  const isLarge = (resolved.peers as readonly string[]).length >= largeClusterNodes
  if (hasNoLogServer && isOnBackend) resolved.loglet = resolved.metastore
  else resolved.loglet = isLarge ? largeClusterSpec : 'native'
}

/** Whether any source sets it. */
export function isExplicit(name: SettingName, { flags, env, file }: SettingSources): boolean {
  return (flags?.[name] ?? env?.[environmentName(name)] ?? file?.[name]) !== undefined
}

/** An idle broker needs more than this, so a lower value most likely lacks its unit. */
const memoryLimitBytesMin = 64 << 20

/** Infinity if it is not set. @throws INVALID_CONFIG */
function declaredMemoryLimit({ memoryLimitBytes: bytes }: Settings): number {
  if (bytes === 0 || bytes >= memoryLimitBytesMin) return bytes || Infinity
  throw invalidConfig(
    `memoryLimitBytes=${bytes} is below the minimum of ${memoryLimitBytesMin}`,
    'memoryLimitBytes',
    'use a size with a unit, such as 512MiB, or 0 to detect the limit',
  )
}

/** Space that a frame needs in addition to the largest batch. */
const frameOverheadBytes = 1024

/** Limits that the operator has set also apply to topics with a higher `max.message.bytes`. */
function defaultTopicBatchBytesMax(settings: Settings, sources: SettingSources): number {
  const { backlogBytesMax, batchBytesMax, frameBytesMax, topicBatchBytesMax } = settings
  if (isExplicit('batchBytesMax', sources)) return batchBytesMax
  const frameBytes = isExplicit('frameBytesMax', sources) ? frameBytesMax : Number.POSITIVE_INFINITY
  return Math.min(topicBatchBytesMax, Math.min(frameBytes, backlogBytesMax) - frameOverheadBytes)
}

/** The size limit of a WebSocket message that writes records. */
export function writeFrameBytesMax({ frameBytesMax, topicBatchBytesMax }: Settings): number {
  return Math.max(frameBytesMax, topicBatchBytesMax + frameOverheadBytes)
}

/** Rejects contradictory limits, which would otherwise cause confusing errors at run time. @throws INVALID_CONFIG */
function checkLimits(settings: Settings): void {
  const ordered = [
    ['batchBytesMax', 'frameBytesMax', frameOverheadBytes],
    ['outputBytesHigh', 'outputBytesMax', 0],
    ['fetchBytesMax', 'outputBytesMax', frameOverheadBytes],
    ['batchBytesMax', 'backlogBytesMax', frameOverheadBytes],
    ['batchBytesMax', 'topicBatchBytesMax', 0],
    ['topicBatchBytesMax', 'backlogBytesMax', frameOverheadBytes],
    ...(settings.memoryBudgetBytes === 0
      ? []
      : ([['fetchBytesMax', 'memoryBudgetBytes', frameOverheadBytes]] as const)),
  ] as const
  for (const [small, large, gap] of ordered)
    if (settings[small] + gap > settings[large])
      throw invalidConfig(
        `${small}=${settings[small]} is too large for ${large}=${settings[large]}`,
        small,
        `raise ${large} to at least ${settings[small] + gap}, or lower ${small}`,
      )
}

/** @throws INVALID_CONFIG */
function checkErasure({ logEraseIntervalMs: ms, tierTo }: Settings): void {
  const key = 'logEraseIntervalMs'
  if (ms >= 0 && ms < 1000)
    throw invalidConfig(`${key}=${ms} is too short`, key, 'use a duration such as 7d, or -1')
  if (ms >= 0 && tierTo !== '')
    throw invalidConfig(
      `${key} cannot be combined with tierTo`,
      key,
      'remove one of them: each rewrite would copy all tiered records back to the primary storage',
    )
}

/** Rejects incomplete security settings, and combinations that are less safe than they look. @throws INVALID_CONFIG */
function checkSecurity(settings: Settings): void {
  const { authentication, tlsCertFile, tlsKeyFile, jwtJwksUrl, jwtJwksFile } = settings
  if (authentication !== 'none' && authentication !== 'required')
    throw invalidConfig(
      `authentication=${authentication} is not valid`,
      'authentication',
      'use none or required',
    )
  requireTogether(settings, ['tlsCertFile', 'tlsKeyFile'])
  requireTogether(settings, ['peerTlsCertFile', 'peerTlsKeyFile', 'peerTlsCaFile'])
  if (settings.tlsTerminatedUpstream && tlsCertFile !== '' && tlsKeyFile !== '')
    throw invalidConfig(
      'tlsTerminatedUpstream cannot be combined with a certificate',
      'tlsTerminatedUpstream',
      'remove one of them: either the broker or its proxy terminates TLS',
    )
  if (jwtJwksUrl === '' && jwtJwksFile === '') return
  if (jwtJwksUrl !== '' && jwtJwksFile !== '')
    throw invalidConfig(
      'jwtJwksUrl and jwtJwksFile are mutually exclusive',
      'jwtJwksUrl',
      'remove one of them',
    )
  if (authentication !== 'required')
    throw invalidConfig(
      'JWTs are configured, but authentication=none',
      'authentication',
      'add --authentication required',
    )
  if (settings.jwtIssuer === '' || settings.jwtAudience.length === 0)
    throw invalidConfig(
      'jwtIssuer and jwtAudience are required, or tokens issued for other services would be accepted',
      settings.jwtIssuer === '' ? 'jwtIssuer' : 'jwtAudience',
      'set both to the values of the iss and aud claims',
    )
  checkKeySetUrl(jwtJwksUrl)
  const unknown = settings.jwtAlgorithms.filter(name => !signatureAlgorithms.includes(name))
  if (unknown.length > 0 || settings.jwtAlgorithms.length === 0)
    throw invalidConfig(
      `jwtAlgorithms: ${unknown.join(', ') || 'none'} is not supported`,
      'jwtAlgorithms',
      `use asymmetric algorithms: ${signatureAlgorithms.join(', ')}`,
    )
}

/** @throws INVALID_CONFIG */
function checkPrincipals(settings: Settings, key: SettingName, what: string): void {
  const principals = settings[key] as readonly string[]
  if (principals.length > 0 && settings.authentication !== 'required')
    throw invalidConfig(
      `${key} is set, but with authentication=none every client may ${what}`,
      key,
      'add --authentication required',
    )
  const wrong = principals.find(name => !/^User:./.test(name) || name === 'User:*')
  if (wrong !== undefined)
    throw invalidConfig(`${key}: ${wrong} is not one principal`, key, 'list each as User:NAME')
}

/** Requires HTTPS except on loopback: an attacker who can replace the keys can impersonate any principal. */
function checkKeySetUrl(text: string): void {
  if (text === '') return
  const url = URL.canParse(text) ? new URL(text) : undefined
  const isLocal = url?.hostname === 'localhost' || url?.hostname.startsWith('127.') === true
  if (url?.protocol === 'https:' || (url?.protocol === 'http:' && isLocal)) return
  throw invalidConfig(
    'jwtJwksUrl is not an https:// URL',
    'jwtJwksUrl',
    'use an https:// URL, or jwtJwksFile',
  )
}

/** The error omits the value, which may contain a password. @throws INVALID_CONFIG */
function checkRegistryUrl(text: string): void {
  if (text === '') return
  const url = URL.canParse(text) ? new URL(text) : undefined
  // An `@` in the path follows a password with an unencoded `/`, and a comma separates a list of URLs.
  const isPlain =
    url !== undefined && !/[?#@,]/.test(url.host + url.pathname + url.search + url.hash)
  if (isPlain && /^https?:$/.test(url.protocol)) return
  throw invalidConfig(
    'schemaRegistryUrl is not one http:// or https:// URL without a query',
    'schemaRegistryUrl',
    'use http[s]://[USER:PASSWORD@]HOST[:PORT][/PATH], and percent-encode / ? # and % in the password',
  )
}

function requireTogether(settings: Settings, names: readonly SettingName[]): void {
  const missing = names.filter(name => settings[name] === '')
  if (missing.length === 0 || missing.length === names.length) return
  throw invalidConfig(
    `${missing.join(' and ')} missing: ${names.join(', ')} must be set together`,
    missing[0] ?? '',
    `add ${missing.map(name => `--${flagName(name)}`).join(' and ')}`,
  )
}

/** `slowConsumerMs` → `LOGLOOM_SLOW_CONSUMER_MS` */
export function environmentName(name: string): string {
  return `LOGLOOM_${name.replace(/[A-Z]/g, c => `_${c}`).toUpperCase()}`
}

/** `slowConsumerMs` → `slow-consumer-ms` */
export function flagName(name: string): string {
  return name.replace(/[A-Z]/g, c => `-${c.toLowerCase()}`)
}

// Checks for unknown LOGLOOM_* variables. One that is meant for a setting of security or durability fails the start,
// unless that setting has a value from elsewhere. Any other may belong to an application, and causes a warning.
//
// Known variables are those of settings and CLI options. Those that Kubernetes injects for a Service whose name starts
// with `logloom` are ignored.

import type { Command } from 'commander'
import { misspelledName, nearestName } from '../../../wire/text/did-you-mean.ts'
import { settingsByCategory, settingsTable } from '../../applications/settings.ts'
import { invalidConfig } from '../../core/config/setting-value.ts'
import {
  environmentName,
  isExplicit,
  type SettingName,
  type SettingSources,
} from '../../core/config/settings.ts'

const prefix = 'LOGLOOM_'
/** Also matches the prefix in lowercase, and with a letter too few or too many. */
const similarPrefix = /^log_?l{1,2}o+m_+/i

/** Matches LOGLOOM_SERVICE_HOST, LOGLOOM_PORT_5640_TCP_ADDR, LOGLOOM_PEERS_SERVICE_PORT_KAFKA and the like. */
const kubernetesVariable =
  /^LOGLOOM_(\w+_)?(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?)$/

/** The settings of security and durability, besides those of the category Security. */
const guardedName =
  /Tls|Auth|Secret|Principals|Retention|Erase|KeyFile|^(data|logDirs|loglet|metastore|storage|peers|readOnly|history)/

/** What people call those settings, where that is more than a typing error. */
const otherNames: readonly (readonly [RegExp, SettingName])[] = [
  [
    /^((REQUIRE|ENABLE|USE)_)?AUTH(N|Z|ENTICAT[A-Z]+|ORIZATION)?(_(REQUIRED|ENABLED?|MODE|TYPE))?$/,
    'authentication',
  ],
  [/^ADMIN_(TOKEN|PASSWORD)$/, 'authentication'],
  [/^((ENABLE|USE)_)?(TLS|SSL)(_(ENABLED?|CERT[A-Z]*|KEY)(_(FILE|PATH))?)?$/, 'tlsCertFile'],
  [/^(JWT_)?JWKS(_UR[IL])?$/, 'jwtJwksUrl'],
  [/^(DATA_?(DIR|DIRECTORY|PATH|FOLDER)|DIR)$/, 'data'],
  [/^STORAGE_(UR[IL]|BUCKET)$/, 'storage'],
  [/^(LOG_)?RETENTION(_(MS|SECONDS|MINUTES|HOURS|DAYS|TIME))?$/, 'logRetentionMs'],
  [/^OFFSETS?_RETENTION(_(MINUTES|HOURS|DAYS))?$/, 'offsetsRetentionMs'],
  [/^HISTORY(_WINDOW(_MS)?)?$/, 'historyMs'],
]

/**
 * The warnings, by name, for variables that are read neither by a setting nor by an option of `command` or its parents.
 * @throws INVALID_CONFIG for one that is meant for a setting of security or durability
 */
export function checkVariables(
  sources: SettingSources,
  command: Command,
): ReadonlyMap<string, string> {
  const settings = new Map(
    Object.keys(settingsTable).map(name => [environmentName(name), name as SettingName]),
  )
  const known = new Set(settings.keys())
  for (let at: Command | null = command; at !== null; at = at.parent)
    for (const { envVar } of at.options) if (envVar !== undefined) known.add(envVar)
  const names = [...known].map(name => name.slice(prefix.length))
  const warnings = new Map<string, string>()
  for (const [name, value = ''] of Object.entries(sources.env ?? {})) {
    if (!similarPrefix.test(name) || known.has(name)) continue
    if (kubernetesVariable.test(name) || /^(tcp|udp|sctp):\/\//.test(value)) continue
    const rest = name.replace(similarPrefix, '').toUpperCase()
    const meant =
      otherNames.find(([pattern]) => pattern.test(rest))?.[1] ??
      settings.get(prefix + misspelledName(rest, names))
    const problem = `the environment variable ${name} has no effect`
    if (meant !== undefined && value !== '' && isGuarded(meant) && !isExplicit(meant, sources))
      throw invalidConfig(problem, name, `set ${environmentName(meant)} instead, or remove it`)
    const nearest = nearestName(rest, names)
    warnings.set(
      name,
      nearest === undefined ? problem : `${problem}; did you mean ${prefix}${nearest}?`,
    )
  }
  return warnings
}

const isGuarded = (name: SettingName): boolean =>
  name in settingsByCategory.Security || guardedName.test(name)

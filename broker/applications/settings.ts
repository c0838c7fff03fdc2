// All broker settings: those of the core, and those that the applications declare. This list is apart from index.ts, so
// that `--help` loads no application.

import { resolveSettingsIn, type SettingSources, type Settings } from '../core/config/settings.ts'
import {
  coreSettings,
  coreSettingsByCategory,
  type DeclaredSettings,
  type Setting,
} from '../core/config/settings-table.ts'
import { jobSettings } from './jobs/settings.ts'
import { sqlSettings } from './sql/settings.ts'
import { tableSettings } from './tables/settings.ts'
import { verifiableSettings } from './verifiable/settings.ts'
import { zookeeperSettings } from './zookeeper/settings.ts'

const others = { ...tableSettings, ...jobSettings, ...verifiableSettings }
const declared = { ...others, ...sqlSettings, ...zookeeperSettings }
/** Without the literal types of a declaration. */
type Widened<T> = Setting & (T extends 'number' ? { type: T; default: number } : { type: T })
type ApplicationSettings = {
  readonly [K in keyof typeof declared]: Widened<(typeof declared)[K]['type']>
}

declare module '../core/config/settings-table.ts' {
  interface DeclaredSettings extends ApplicationSettings {}
}

export const settingsTable: { [K in keyof DeclaredSettings]: DeclaredSettings[K] } = {
  ...coreSettings,
  ...declared,
}

/** In documentation order. */
export const settingsByCategory = {
  ...coreSettingsByCategory,
  'Tables, jobs and verifiable topics': others,
  SQL: sqlSettings,
  'ZooKeeper port': zookeeperSettings,
}

/** Resolves every setting. @throws INVALID_CONFIG naming the key, its source, the value and the expected form */
export function resolveSettings(sources: SettingSources = {}): Settings {
  return resolveSettingsIn(settingsTable, sources)
}

// Declares `logloom start`, with a flag for every broker setting. `--help` shows the common ones and `--help-all` all
// of them, by category. start.ts loads the broker on demand.

import { type Command, Option } from 'commander'
import { settingsByCategory, settingsTable } from '../../applications/settings.ts'
import { flagName, type SettingName } from '../../core/config/settings.ts'
import type { Setting } from '../../core/config/settings-table.ts'
import { examples } from '../base/options.ts'
import { Hangup } from './hangup.ts'

/** The settings in `--help`. */
const common: ReadonlySet<string> = new Set<SettingName>([
  'host',
  'port',
  'advertisedUrl',
  'authentication',
  'tlsCertFile',
  'tlsKeyFile',
  'node',
  'peers',
  'clusterSecretFile',
  'data',
  'storage',
  'loglet',
  'numPartitions',
  'logRetentionMs',
  'zookeeperPort',
])

export function addStartCommand(program: Command): void {
  let isAllShown = false
  const command = program
    .command('start')
    .description('run a broker; prints one line to stdout when ready and logs to stderr')
    .addHelpText(
      'after',
      () => `
${isAllShown ? 'See docs/reference/configuration.md.' : 'Run `logloom start --help-all` to list all settings.'}
Settings can also come from the environment (LOGLOOM_NUM_PARTITIONS, …) or from
./logloom.json ({ "port": 5640, "logRetentionMs": "7d" }). Flags override the
environment, which overrides the file.
${examples(
  'logloom start',
  'logloom start --data /var/lib/logloom --log-dirs /mnt/a,/mnt/b --format json',
  'logloom start --port 0 --loglet memory',
)}`,
    )
  const categories = new Map<Option, string>()
  for (const [category, settings] of Object.entries(settingsByCategory))
    for (const [name, setting] of Object.entries(settings)) {
      const option = optionOf(name, setting).hideHelp(!common.has(name))
      categories.set(option, `${category}:`)
      command.addOption(option)
    }
  command.option('--dry-run', 'print what this start would do, and change nothing')
  command.option('--help-all', 'list all settings')
  command.on('option:help-all', () => {
    isAllShown = true
    for (const [option, category] of categories) option.hideHelp(false).helpGroup(category)
    command.help()
  })
  command.action(async (flags: Record<string, unknown>, self: Command) => {
    const hangup = new Hangup()
    const { start } = await import('./start.ts')
    await start(flags, self, hangup)
  })
}

function optionOf(name: string, { type, unit, default: value, doc }: Setting): Option {
  // Refer to other settings by their flags.
  const text = doc.replace(/`([^`]*)`/g, (_, code: string) =>
    Object.hasOwn(settingsTable, code) ? `--${flagName(code)}` : code,
  )
  const shown = String(value) === '' ? '' : ` (default: ${String(value)})`
  const option = new Option(`--${flagName(name)}${placeholders[unit ?? type]}`, `${text}${shown}`)
  // Other tools take one label per flag, and a dropped label would move replicas.
  return name === 'label'
    ? option.argParser((next: string, given?: string) => `${given ?? ''},${next}`)
    : option
}

const placeholders = {
  string: ' <text>',
  number: ' <n>',
  '%': ' <n>',
  ms: ' <time>',
  bytes: ' <size>',
  'bytes/s': ' <size>',
  boolean: ' [true|false]',
  list: ' <a,b,…>',
} as const

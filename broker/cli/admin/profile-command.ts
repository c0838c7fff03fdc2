// `logloom profile …`: manages named connection profiles.

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { assertNoCredentials } from '../../../client/connection/broker-url.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { IdentityOptions } from '../base/identity.ts'
import { type GlobalOptions, globalsOf, subcommandFactory } from '../base/options.ts'
import { writeJson, writeText } from '../base/output.ts'
import { type Profile, profileOf, readProfiles, writeProfiles } from '../base/profiles.ts'
import { formatTable } from '../base/table.ts'

export function addProfileCommand(program: Command): void {
  const profile = program.command('profile').description('manage connection profiles')
  const add = subcommandFactory(profile)
  add(
    'add',
    'save --url, --token-file and --ca-file as a new or updated profile',
    'add prod --url wss://logloom.example.com --token-file ~/.prod.token',
    'add local --url ws://localhost:5640 --use',
  )
    .argument('<name>', 'letters, digits, dot, underscore and hyphen')
    .option('--use', 'make it the active profile')
    .action((name: string, { use }: { readonly use?: true }, command: Command) =>
      save(name, use === true, program, command),
    )
  add('list', 'list profiles; * marks the active one', 'list').action((_, command: Command) =>
    list(globalsOf(command)),
  )
  add('use [name]', 'set the active profile', 'use prod', 'use --none')
    .option('--none', 'clear the active profile')
    .action((name: string | undefined, { none }: { readonly none?: true }, command: Command) =>
      use(name, none === true, globalsOf(command)),
    )
  add('remove <name>', 'remove a profile, keeping its token and CA files', 'remove prod').action(
    (name: string, _, command: Command) => remove(name, globalsOf(command)),
  )
}

async function save(
  name: string,
  activate: boolean,
  program: Command,
  command: Command,
): Promise<void> {
  if (!/^[\w.-]{1,100}$/.test(name))
    throw new UsageError(
      `${JSON.stringify(name)} is not a valid profile name`,
      'use up to 100 letters, digits, dots, underscores and hyphens',
    )
  const isOnCommandLine = (option: string): boolean =>
    program.getOptionValueSource(option) === 'cli'
  const { caFile, format, tokenFile, url } = command.optsWithGlobals<
    GlobalOptions & IdentityOptions
  >()
  if (isOnCommandLine('token'))
    throw new UsageError('a profile cannot store a token', 'put it in a file and use --token-file')
  if (!isOnCommandLine('url'))
    throw new UsageError('profile add requires --url', 'for example --url wss://HOST')
  for (const each of url.split(',')) assertNoCredentials(each)
  const profile: Profile = {
    url,
    ...(tokenFile !== undefined && isOnCommandLine('tokenFile')
      ? { tokenFile: resolve(tokenFile) }
      : {}),
    ...(caFile !== undefined && isOnCommandLine('caFile') ? { caFile: resolve(caFile) } : {}),
  }
  const before = readProfiles()
  const exists = Object.hasOwn(before.profiles, name)
  writeProfiles({
    ...before,
    ...(activate ? { inUse: name } : {}),
    profiles: { ...before.profiles, [name]: profile },
  })
  const inUse = activate || before.inUse === name
  if (format === 'json') await writeJson({ profile: name, ...profile, inUse })
  else {
    const suffix = inUse ? ' (active)' : `; activate it with \`logloom profile use ${name}\``
    await writeText(`${exists ? 'updated' : 'added'} ${name}${suffix}\n`)
  }
}

async function list({ format }: GlobalOptions): Promise<void> {
  const { inUse, profiles } = readProfiles()
  const all = Object.entries(profiles)
  for (const name of ['LOGLOOM_URL', 'LOGLOOM_PROFILE'])
    if (process.env[name] !== undefined && inUse !== undefined)
      warn(`${name} is set and overrides the active profile`, format)
  if (format === 'json') {
    const found = all.map(([name, profile]) => ({
      profile: name,
      ...profile,
      inUse: name === inUse,
    }))
    return writeJson({ profiles: found })
  }
  const rows = all.map(([name, { caFile, tokenFile, url }]) => [
    name === inUse ? '*' : '',
    name,
    url,
    tokenFile ?? null,
    caFile ?? null,
  ])
  await writeText(formatTable(['', 'NAME', 'URL', 'TOKEN FILE', 'CA FILE'], rows))
}

async function use(
  name: string | undefined,
  isNone: boolean,
  { format }: GlobalOptions,
): Promise<void> {
  if (isNone === (name !== undefined)) throw new UsageError('profile use: specify a name or --none')
  const { profiles } = readProfiles()
  const url = name === undefined ? undefined : profileOf({ profiles }, name).url
  writeProfiles({ ...(name === undefined ? {} : { inUse: name }), profiles })
  if (format === 'json') await writeJson({ profile: name ?? null })
  else await writeText(name === undefined ? 'no profile is active\n' : `using ${name}: ${url}\n`)
}

async function remove(name: string, { format }: GlobalOptions): Promise<void> {
  const before = readProfiles()
  profileOf(before, name)
  const { [name]: _, ...profiles } = before.profiles
  const wasInUse = before.inUse === name
  writeProfiles(wasInUse ? { profiles } : { ...before, profiles })
  if (format === 'json') await writeJson({ profile: name })
  else await writeText(`removed ${name}${wasInUse ? '; no profile is active now' : ''}\n`)
}

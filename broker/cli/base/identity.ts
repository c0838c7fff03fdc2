// CLI credentials: a token and a CA certificate, from options, the environment or a profile.
//
// Guarantees: tokens are never printed. The token file is reread for each connection, so a long-running `consume` picks
// up a renewed token.

import { readFileSync, statSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { decodeLeniently } from '../../../wire/text/text-input.ts'
import { UsageError } from './exit-codes.ts'
import { warn } from './failure.ts'
import { brokerUrls } from './options.ts'
import type { Format } from './output.ts'
import { profileOf, readProfiles } from './profiles.ts'

export interface IdentityOptions {
  readonly token?: string
  readonly tokenFile?: string
  readonly caFile?: string
}

/** Options for the SDK's `connect`. */
export interface Identity {
  readonly token?: string | (() => string)
  readonly tls?: { readonly ca: string }
}

let current: Identity | undefined
let resolveIdentity = (): Identity => ({})
let tokenPath = ''
let profile: string | undefined

/** The profile that supplied the broker address, if any. */
export function activeProfile(): string | undefined {
  return profile
}

/** The credentials for a connection. @throws UsageError for files that cannot be read, or an empty token file */
export function identity(): Identity {
  const error = checkTokenFile()
  if (error !== undefined) throw error
  return uncheckedIdentity()
}

/** @returns the error if the token comes from an empty file */
export function checkTokenFile(): UsageError | undefined {
  const { token } = uncheckedIdentity()
  if (typeof token !== 'function' || token() !== '') return undefined
  return new UsageError(
    `${sourceOf('--token-file', tokenPath)}: ${tokenPath} is empty`,
    'write a token to it; a failed `logloom token create > FILE` leaves an empty file',
  )
}

/** For commands that also work without a token. @throws UsageError for files that cannot be read */
export function uncheckedIdentity(): Identity {
  current ??= resolveIdentity()
  return current
}

/** The current token. @throws UsageError if its file cannot be read */
export function currentToken(): string | undefined {
  const { token } = uncheckedIdentity()
  return typeof token === 'function' ? token() : token
}

/** Adds the global credential options. `waitsForFiles` identifies commands that wait for missing files. */
export function addIdentityOptions(
  program: Command,
  format: Format,
  waitsForFiles: (command: Command) => boolean,
): void {
  program
    .addOption(
      new Option('--token-file <file>', 'file that contains your token').env('LOGLOOM_TOKEN_FILE'),
    )
    .addOption(
      new Option('--token <token>', 'the token itself; visible in the process list').env(
        'LOGLOOM_TOKEN',
      ),
    )
    .addOption(
      new Option('--ca-file <file>', 'CA certificate (PEM) for wss://').env('LOGLOOM_CA_FILE'),
    )
    .addOption(
      new Option('--profile <name>', 'profile to use instead of the active one').env(
        'LOGLOOM_PROFILE',
      ),
    )
    .hook('preAction', (_, command) => {
      const verb = topLevelName(program, command)
      if (!offlineCommands.has(verb)) applyProfile(program)
      const options = command.optsWithGlobals<IdentityOptions>()
      tokenPath = options.tokenFile ?? ''
      resolveIdentity = () => identityOf(options, format)
      if (!brokerCommands.has(verb) && !waitsForFiles(command)) uncheckedIdentity()
    })
}

/** These commands create the token file on their first run, so it may be configured but not exist yet. */
const brokerCommands = new Set(['start', 'dev'])
/** These commands do not connect to a broker. */
const offlineCommands = new Set([...brokerCommands, 'profile', 'completion'])

function topLevelName(program: Command, command: Command): string {
  let verb = command
  while (verb.parent !== null && verb.parent !== program) verb = verb.parent
  return verb.name()
}

/**
 * Fills in the options that neither flags nor the environment set. If the address comes from elsewhere, a profile that
 * was not named on the command line is ignored entirely, so that its token is never sent to another broker.
 * @throws UsageError
 */
export function applyProfile(program: Command): void {
  const { profile: named, url } = program.opts<{ profile?: string; url: string }>()
  const sourceOf = (option: string): string | undefined => program.getOptionValueSource(option)
  const isExplicit = sourceOf('profile') === 'cli'
  const hasOwnUrl = sourceOf('url') !== 'default'
  if (named === '' || (hasOwnUrl && !isExplicit)) return
  const all = readProfiles()
  const name = named ?? all.inUse
  if (name === undefined) return
  const chosen = profileOf(all, name)
  if (sourceOf('url') === 'env' && url !== chosen.url)
    throw new UsageError(
      `LOGLOOM_URL is ${url}, but --profile ${name} is ${chosen.url}`,
      'unset LOGLOOM_URL or omit --profile',
    )
  const isTokenGiven = sourceOf('token') !== undefined || sourceOf('tokenFile') !== undefined
  const fill = (option: string, value: string | undefined): void => {
    if (value !== undefined) program.setOptionValueWithSource(option, value, 'profile')
  }
  if (!hasOwnUrl) {
    fill('url', brokerUrls(chosen.url))
    profile = name
  }
  if (!isTokenGiven) fill('tokenFile', chosen.tokenFile)
  if (sourceOf('caFile') === undefined) fill('caFile', chosen.caFile)
}

/** @throws UsageError for files that cannot be read */
export function identityOf(
  { token, tokenFile, caFile }: IdentityOptions,
  format: Format,
): Identity {
  const tls = caFile === undefined ? {} : { tls: { ca: read('--ca-file', caFile) } }
  if (caFile !== undefined)
    warnIfMode(caFile, 0o022, 'other users can change which brokers this command trusts', format)
  // An option takes precedence over the environment.
  if (tokenFile === undefined || (token !== undefined && process.env['LOGLOOM_TOKEN'] !== token))
    return { ...tls, ...(token === undefined ? {} : { token: token.trim() }) }
  // Secrets mounted into a container are often readable by a group.
  warnIfMode(tokenFile, 0o007, 'it is world-readable', format)
  read('--token-file', tokenFile)
  return { ...tls, token: () => read('--token-file', tokenFile) }
}

function read(option: string, file: string): string {
  try {
    return decodeLeniently(readFileSync(file), file).trim()
  } catch (error) {
    throw new UsageError(
      `${sourceOf(option, file)}: cannot read ${file}: ${(error as Error).message}`,
      'check the path and its permissions',
    )
  }
}

/** Names the option or environment variable that supplied `file`, for error messages. */
function sourceOf(option: string, file: string): string {
  const variable = `LOGLOOM_${option.slice(2).replaceAll('-', '_').toUpperCase()}`
  return process.env[variable] === file ? variable : option
}

function warnIfMode(file: string, bits: number, reason: string, format: Format): void {
  let mode: number
  try {
    mode = statSync(file).mode & 0o777
  } catch {
    // Reading the file will report this.
    return
  }
  if ((mode & bits) !== 0 && process.platform !== 'win32')
    warn(`${file} has mode ${mode.toString(8)}: ${reason}`, format)
}

// The user's connection profiles: a broker address plus optional token and CA files. They are stored in
// `$XDG_CONFIG_HOME/logloom/profiles.json` (default: `~/.config`):
//
//   { "inUse": "prod", "profiles": { "prod": { "url": "wss://…", "tokenFile": "/…" } } }
//
// Guarantees: the file is replaced atomically and is readable only by its owner. It holds token file paths, never
// tokens.

import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'
import { findRepeatedKey } from '../../../wire/text/repeated-key.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import { UsageError } from './exit-codes.ts'

export interface Profile {
  readonly url: string
  readonly tokenFile?: string
  readonly caFile?: string
}

export interface Profiles {
  readonly inUse?: string
  readonly profiles: Readonly<Record<string, Profile>>
}

export function profilesFile(): string {
  const { APPDATA, XDG_CONFIG_HOME } = process.env
  const isGiven = XDG_CONFIG_HOME !== undefined && isAbsolute(XDG_CONFIG_HOME)
  const fallback = process.platform === 'win32' && APPDATA ? APPDATA : join(homedir(), '.config')
  return join(isGiven ? XDG_CONFIG_HOME : fallback, 'logloom', 'profiles.json')
}

/** Returns no profiles if the file is missing, or a sandbox hides the home. @throws UsageError if it is unreadable */
export function readProfiles(file = profilesFile()): Profiles {
  let text: string
  try {
    text = decodeText(readFileSync(file), file)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const isHidden = code === 'EACCES' && !existsSync(dirname(dirname(file)))
    if (code === 'ENOENT' || isHidden) return { profiles: {} }
    throw unreadable(file, (error as Error).message)
  }
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch (error) {
    throw unreadable(file, (error as Error).message)
  }
  const repeated = findRepeatedKey(text)
  if (repeated !== undefined) throw unreadable(file, `it has the key ${repeated} twice`)
  if (!isObject(parsed) || !isObject(parsed['profiles']))
    throw unreadable(file, '"profiles" is missing')
  const { inUse } = parsed
  const profiles = Object.entries(parsed['profiles']).map(([name, profile]) => {
    if (!isObject(profile) || typeof profile['url'] !== 'string')
      throw unreadable(file, `profile ${name} has no "url"`)
    const { url, tokenFile, caFile } = profile
    return [
      name,
      {
        url,
        ...(typeof tokenFile === 'string' ? { tokenFile } : {}),
        ...(typeof caFile === 'string' ? { caFile } : {}),
      },
    ] as const
  })
  return {
    ...(typeof inUse === 'string' ? { inUse } : {}),
    profiles: Object.fromEntries(profiles),
  }
}

/** Replaces the file. @throws UsageError */
export function writeProfiles(profiles: Profiles, file = profilesFile()): void {
  const temporary = `${file}.${process.pid}`
  try {
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
    writeFileSync(temporary, `${JSON.stringify(profiles, null, 2)}\n`, { mode: 0o600 })
    chmodSync(temporary, 0o600)
    renameSync(temporary, file)
  } catch (error) {
    rmSync(temporary, { force: true })
    throw new UsageError(
      `cannot write ${file}: ${(error as Error).message}`,
      'set XDG_CONFIG_HOME to a writable directory',
    )
  }
}

/** Looks up a profile. @throws UsageError listing the available profiles */
export function profileOf({ profiles }: Profiles, name: string): Profile {
  const found = Object.hasOwn(profiles, name) ? profiles[name] : undefined
  if (found !== undefined) return found
  const names = Object.keys(profiles).join(', ')
  throw new UsageError(
    `unknown profile ${JSON.stringify(name)}`,
    names === '' ? 'create one with `logloom profile add`' : `available profiles: ${names}`,
  )
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function unreadable(file: string, reason: string): UsageError {
  return new UsageError(`cannot read ${file}: ${reason}`, 'fix or delete the file')
}

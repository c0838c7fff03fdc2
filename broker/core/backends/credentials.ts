// The broker's credentials for a storage backend: a username and password, and TLS certificates. The files are reread
// on every connect, so rotated credentials take effect without a restart.

import { readFileSync } from 'node:fs'
import type { TlsMaterial } from '../../../loglets/etcd/grpc.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Settings } from '../config/settings.ts'
import { readOwnedFile } from '../security/file-owner.ts'

const backendKinds = ['zookeeper', 'etcd', 'kafka'] as const
type BackendKind = (typeof backendKinds)[number]

/** The paths of a backend's credentials; empty if there is no such file. */
export type CredentialFiles<Kind extends BackendKind> = Readonly<
  Record<`${Kind}${'Auth' | 'TlsCa' | 'TlsCert' | 'TlsKey'}File`, string>
>

/** Reads `USER:PASSWORD` from the backend's auth file; undefined if none is configured. @throws INVALID_CONFIG */
export function readAuth<Kind extends BackendKind>(
  settings: CredentialFiles<Kind>,
  backend: Kind,
): string | undefined {
  const name = `${backend}AuthFile` as const
  const path = settings[name]
  if (path === '') return undefined
  const credentials = readSecret(name, path)
  if (!/^[^:\s]+:.+$/.test(credentials))
    throw invalid(
      name,
      `${path} does not contain USER:PASSWORD`,
      'separate the username and the password with a colon',
    )
  return credentials
}

/** Reads a bearer token from the file of the setting `name`. @throws INVALID_CONFIG */
export function readToken(name: string, path: string): string {
  const token = readSecret(name, path)
  if (/^[\w.~+/-]+=*$/.test(token)) return token
  throw invalid(name, `${path} does not contain a bearer token`, 'write only the token to the file')
}

function readSecret(name: string, path: string): string {
  const { text, foreign } = readForSetting(name, path, () => readOwnedFile(path))
  if (foreign !== undefined) throw invalid(name, foreign.message, foreign.hint)
  return text.trim()
}

/** @throws INVALID_CONFIG */
export function readTls<Kind extends BackendKind>(
  settings: CredentialFiles<Kind>,
  backend: Kind,
): TlsMaterial {
  const read = (part: 'Ca' | 'Cert' | 'Key'): string | undefined => {
    const name = `${backend}Tls${part}File` as const
    const path = settings[name]
    return path === '' ? undefined : readForSetting(name, path, () => readFileSync(path, 'utf8'))
  }
  const [ca, cert, key] = [read('Ca'), read('Cert'), read('Key')]
  if ((cert === undefined) !== (key === undefined))
    throw invalid(
      `${backend}Tls${cert === undefined ? 'Cert' : 'Key'}File`,
      `the ${backend} certificate and its private key must be configured together`,
      'set both files or neither',
    )
  return {
    ...(ca === undefined ? {} : { ca }),
    ...(cert === undefined ? {} : { cert }),
    ...(key === undefined ? {} : { key }),
  }
}

/** Reports configuration errors at startup rather than on the first connect. @throws INVALID_CONFIG */
export function checkCredentials(settings: Settings): void {
  for (const backend of backendKinds) {
    readAuth(settings, backend)
    readTls(settings, backend)
  }
}

function readForSetting<T>(setting: string, path: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw invalid(
      setting,
      `cannot read ${path}: ${(error as Error).message}`,
      `correct ${setting}, or make the file readable by the user that runs the broker`,
    )
  }
}

function invalid(key: string, message: string, hint: string): LogloomError {
  return new LogloomError('INVALID_CONFIG', `${key}: ${message}`, { key }, { hint })
}

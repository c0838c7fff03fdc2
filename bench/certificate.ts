// The TLS certificate of a broker on the loopback address.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { NotRunError } from '../test/harness/not-run-error.ts'
import type { BenchContext } from './context.ts'

/** The paths of PEM files. */
export interface Tls {
  readonly cert: string
  readonly key: string
}

/** Creates a self-signed loopback certificate. @throws NotRunError if openssl is missing */
export function makeCertificate(context: BenchContext): Tls {
  const directory = context.directory('tls')
  const [cert, key] = [join(directory, 'tls.crt'), join(directory, 'tls.key')]
  const command =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost ' +
    '-addext subjectAltName=DNS:localhost,IP:127.0.0.1'
  try {
    execFileSync('openssl', [...command.split(' '), '-keyout', key, '-out', cert], {
      stdio: 'ignore',
    })
  } catch (error) {
    throw new NotRunError(
      `openssl could not create a certificate: ${(error as Error).message.slice(0, 200)}`,
    )
  }
  return { cert, key }
}

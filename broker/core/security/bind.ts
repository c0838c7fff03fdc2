// Checks the bind address. A non-loopback address is reachable from other machines, so it requires authentication and
// TLS unless the operator explicitly opts out.

import { LogloomError } from '../../../wire/errors.ts'
import type { Settings } from '../config/settings.ts'
import { isLoopback } from './origin.ts'

/** Prevents exposing the broker to the network by accident. @throws INSECURE_PUBLIC_BIND */
export function checkBind(settings: Settings): void {
  const { host, insecurePublic, authentication, tlsCertFile, tlsTerminatedUpstream } = settings
  if (insecurePublic) return
  if (tlsTerminatedUpstream && authentication !== 'required')
    throw new LogloomError(
      'INSECURE_PUBLIC_BIND',
      'tlsTerminatedUpstream means that a proxy forwards other machines, and authentication is off',
      { host },
      {
        hint: 'pass --authentication required, or --insecure-public if the proxy authenticates clients',
      },
    )
  if (isLoopback(host)) return
  if (authentication !== 'required')
    throw new LogloomError(
      'INSECURE_PUBLIC_BIND',
      `${host} is reachable from other machines and authentication is off`,
      { host },
      {
        hint:
          'bind to 127.0.0.1, pass --authentication required with --tls-cert-file and --tls-key-file, ' +
          'or pass --insecure-public to accept unauthenticated clients',
      },
    )
  if (tlsCertFile === '' && !tlsTerminatedUpstream)
    throw new LogloomError(
      'INSECURE_PUBLIC_BIND',
      `${host} is reachable from other machines and tokens would cross the network in plain text`,
      { host },
      {
        hint:
          'pass --tls-cert-file and --tls-key-file, --tls-terminated-upstream if a proxy terminates TLS, ' +
          'or --insecure-public',
      },
    )
}

// Security metrics: authentication failures and certificate expiry.

import type { AuthFailures } from '../core/security/authenticator.ts'
import type { Certificate } from '../core/security/certificate.ts'
import type { Families } from './families.ts'

export interface SecuritySources {
  readonly authFailures?: AuthFailures
  readonly certificates?: () => readonly Certificate[]
}

export function securityMetrics(
  families: Families,
  { authFailures = new Map(), certificates = () => [] }: SecuritySources,
): void {
  families.counterBy(
    'logloom_auth_failures_total',
    'Failed authentications; mechanism is the credential type, such as api-key or jwt, or missing if no token ' +
      'was sent',
    'mechanism',
    () => authFailures,
  )
  families.gauge(
    'logloom_tls_cert_expiry_timestamp_seconds',
    'Earliest expiry in the certificate chain for clients or nodes, in Unix time',
    ['listener'],
    function* () {
      for (const { listener, expiresAt } of certificates())
        yield [{ listener }, Math.floor(expiresAt / 1000)]
    },
  )
}

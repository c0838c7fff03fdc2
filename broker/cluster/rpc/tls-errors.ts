// Distinguishes TLS handshakes that fail because of a certificate from those that the network interrupts.

import type { TLSSocket } from 'node:tls'
import { LogloomError } from '../../../wire/errors.ts'
import type { Certificate } from '../../core/security/certificate.ts'

/** Whether the error has one of OpenSSL's or Node's codes for a missing or invalid certificate. */
export function isCertificateError(error: unknown): boolean {
  const { code = '' } = (error ?? {}) as NodeJS.ErrnoException
  return /CERT|LEAF_SIGNATURE/.test(code)
}

/** Explains the `tlsClientError` of a listener that presents the certificate `own`. */
export function explainTlsError(error: Error, socket: TLSSocket, own: Certificate): LogloomError {
  // When Node rejects a certificate, on either side, it reports only a closed connection.
  const { authorizationError: theirs } = socket
  if (theirs) return certificateError(`the peer's certificate was rejected: ${String(theirs)}`)
  const fault = own.fault()
  if (fault !== undefined) return certificateError(`${error.message}; ${fault}`)
  if (isCertificateError(error)) return certificateError(error.message)
  return new LogloomError('CONNECTION_CLOSED', `the TLS handshake failed: ${error.message}`)
}

function certificateError(reason: string): LogloomError {
  const message = `the TLS handshake with a cluster certificate failed: ${reason}`
  return new LogloomError('PEER_CERTIFICATE', message)
}

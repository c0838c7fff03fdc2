// Creates and binds client listeners, and maps failures to Logloom error codes.

import { type AddressInfo, createServer, type Server } from 'node:net'
import type { TlsOptions, Server as TlsServer } from 'node:tls'
import { LogloomError } from '../../wire/errors.ts'
import { type Certificate, minVersion } from '../security/certificate.ts'

export const tlsHandshakeMsMax = 5000

/** Checks that the address can be bound. @throws the errors of {@link listenOn} */
export async function checkAddress(port: number, host: string): Promise<void> {
  const server = createServer(socket => socket.destroy())
  await listenOn(server, port, host)
  await new Promise(resolve => {
    server.close(resolve)
  })
}

/** @throws PORT_IN_USE, INVALID_CONFIG @returns the port number */
export async function listenOn(server: Server, port: number, host: string): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const details = { host, port }
      reject(
        cause.code === 'EADDRINUSE'
          ? new LogloomError('PORT_IN_USE', `port ${port} on ${host} is in use`, details, { cause })
          : new LogloomError(
              'INVALID_CONFIG',
              `cannot listen on ${host}:${port}: ${cause.message}`,
              details,
              {
                cause,
                hint: 'set --host to an address of this machine, and --port to a port that this user may bind',
              },
            ),
      )
    })
    server.listen(port, host, () => resolve())
  })
  return (server.address() as AddressInfo).port
}

/** Creates a TLS server that follows certificate changes and drops failed handshakes. */
export function withTls<S extends TlsServer>(
  certificate: Certificate,
  create: (options: TlsOptions) => S,
): S {
  const server = create({ ...certificate.current, minVersion, handshakeTimeout: tlsHandshakeMsMax })
  server.on('tlsClientError', (_error, socket) => socket.destroy())
  certificate.onChange(() => server.setSecureContext({ ...certificate.current, minVersion }))
  return server
}

// Creates and binds client listeners, and maps failures to Logloom error codes.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import {
  createServer as createTlsServer,
  type TlsOptions,
  type Server as TlsServer,
} from 'node:tls'
import { LogloomError } from '../../wire/errors.ts'
import { flagName, type PortSetting, type Settings } from '../core/config/settings.ts'
import type { ConnectionLimiter } from '../core/load/connection-limiter.ts'
import { type Certificate, minVersion } from '../core/security/certificate.ts'

export const tlsHandshakeMsMax = 5000
/** With Node's default of 511, a burst of connections makes the kernel drop those of other clients too. */
const acceptBacklog = 4096

/**
 * Binds the client ports, and drops their connections until the returned function frees them. It is idempotent.
 * @throws the errors of {@link listenOn}
 */
export async function reservePorts(
  settings: Settings,
  others: readonly PortSetting[],
): Promise<() => Promise<void>> {
  const servers: Server[] = []
  const release = async (): Promise<void> => {
    await Promise.all(servers.splice(0).map(server => once(server.close(), 'close')))
  }
  try {
    for (const setting of ['port', 'kafkaPort', ...others] as const) {
      // Binding port 0 still checks the host.
      if (setting !== 'port' && settings[setting] <= 0) continue
      const server = createServer(socket => socket.destroy())
      await listenOn(server, settings[setting], settings.host, flagName(setting))
      servers.push(server)
    }
  } catch (error) {
    await release()
    throw error
  }
  return release
}

/** @throws PORT_IN_USE, INVALID_CONFIG @returns the port number */
export async function listenOn(
  server: Server,
  port: number,
  host: string,
  flag = 'port',
): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const details = { host, port }
      reject(
        cause.code === 'EADDRINUSE'
          ? new LogloomError('PORT_IN_USE', `port ${port} on ${host} is in use`, details, {
              cause,
              hint: `choose another --${flag}, or stop the process that holds it`,
            })
          : new LogloomError(
              'INVALID_CONFIG',
              `cannot listen on ${host}:${port}: ${cause.message}`,
              details,
              {
                cause,
                hint: `set --host to an address of this machine, and --${flag} to a port that this user may bind`,
              },
            ),
      )
    })
    server.listen(port, host, acceptBacklog, () => resolve())
  })
  return (server.address() as AddressInfo).port
}

/** Creates the server for a port with one protocol. With a certificate, it accepts only TLS. */
export function createProtocolServer(
  certificate: Certificate | undefined,
  limiter: ConnectionLimiter,
  accept: (socket: Socket) => void,
): Server {
  const server: Server =
    certificate === undefined
      ? createServer(accept)
      : withTls(certificate, tls => createTlsServer(tls, accept))
  return server.prependListener('connection', socket => limiter.onAccept(socket))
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

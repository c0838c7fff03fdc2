// The start of a PostgreSQL connection: encryption requests, and then a CancelRequest or the StartupMessage.
//
//   [GSSENCRequest → N] · [SSLRequest → S and the TLS handshake, or N] · StartupMessage | CancelRequest

import type { Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import { count } from '../../../../wire/count.ts'
import { type ErrorCode, LogloomError } from '../../../../wire/errors.ts'
import { toClientError } from '../../../service/request-pipeline.ts'
import { sqlError, sqlStates } from '../session/errors.ts'
import { closeWaitMsMax, type Dependencies, PostgresConnection } from './connection.ts'
import { errorResponse, int32, message, protocolViolation } from './messages.ts'
import { PostgresSocket } from './socket.ts'
import { protocolVersion, requestCode, startupParameters } from './startup-message.ts'

/** Resolves when the connection has ended, or when TLS has taken the socket over. */
export async function serve(stream: Socket, dependencies: Dependencies): Promise<void> {
  const { context, port } = dependencies
  const socket = new PostgresSocket(stream)
  const cancelTimeout = context.timers.after(context.settings.helloTimeoutMs, () =>
    stream.destroy(),
  )
  try {
    const parameters = await negotiate(socket, dependencies).finally(cancelTimeout)
    if (parameters === undefined) return
    const rejection = port.checkCapacity()
    if (rejection !== undefined) {
      const code = rejection.code as ErrorCode
      const { cannotConnectNow, tooManyConnections } = sqlStates
      const sqlState = code === 'SHUTTING_DOWN' ? cannotConnectNow : tooManyConnections
      throw new LogloomError(code, rejection.message, { sqlState })
    }
    await new PostgresConnection(socket, parameters, dependencies).run()
  } catch (cause) {
    if (!stream.writable) return
    const error = toClientError(context, cause, 'postgres')
    count(context.stats.rejected, error.code)
    stream.write(errorResponse('FATAL', error))
    socket.close()
    context.timers.after(closeWaitMsMax, () => stream.destroy())
  }
}

/** @returns the startup parameters, or undefined if no session starts on this socket */
async function negotiate(
  socket: PostgresSocket,
  { context, port }: Dependencies,
): Promise<Map<string, string> | undefined> {
  const { stream } = socket
  const isEncrypted = stream instanceof TLSSocket
  const startTls = isEncrypted ? undefined : port.startTls
  const allowed = new Set(isEncrypted ? [] : [requestCode.ssl, requestCode.gssEncryption])
  let request = await socket.readStartup()
  for (; allowed.delete(request.readInt32BE(4)); request = await socket.readStartup()) {
    if (request.readInt32BE(4) !== requestCode.ssl || startTls === undefined) {
      stream.write('N')
      continue
    }
    // A man in the middle may have added them (CVE-2021-23214).
    if (socket.unreadBytes > 0) throw protocolViolation('unencrypted data follows the SSLRequest')
    socket.detach()
    stream.write('S')
    startTls(stream)
    return undefined
  }
  const version = request.readInt32BE(4)
  // Also in clear text on a TLS port, since libpq before 17 cannot encrypt it.
  if (version === requestCode.cancel) {
    for (const each of context.connections())
      if (each instanceof PostgresConnection) each.cancel(request.subarray(8))
    stream.destroySoon()
    return undefined
  }
  if (startTls !== undefined)
    throw sqlError('invalidAuthorization', 'this port requires TLS', 'set sslmode=verify-full')
  if (version >>> 16 !== 3)
    throw new LogloomError(
      'UNSUPPORTED_PROTOCOL',
      `unsupported protocol version ${version >>> 16}.${version & 0xffff}`,
      {},
      { hint: 'use version 3.0' },
    )
  const parameters = startupParameters(request)
  if (parameters === undefined) throw protocolViolation('invalid startup message, or no user name')
  const options = [...parameters.keys()].filter(name => name.startsWith('_pq_.'))
  // The manual speaks of the minor version, but PostgreSQL sends the whole number, and libpq requires it.
  if (version !== protocolVersion || options.length > 0)
    stream.write(message('v', [int32(protocolVersion), int32(options.length), ...options]))
  return parameters
}

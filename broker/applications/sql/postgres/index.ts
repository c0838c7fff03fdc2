// PostgreSQL's wire protocol, version 3.0, on the broker's main port (docs/reference/postgresql.md). All but detection
// loads with the first client.

import type { SocketProtocol } from '../../../gateway/protocol-detection.ts'
import type { AdminContext, ReadContext } from '../../../service/context.ts'
import type { SqlService } from '../service.ts'
import { detectPostgres } from './startup-message.ts'

export function postgresProtocol(
  context: ReadContext & AdminContext,
  service: SqlService,
): SocketProtocol {
  return {
    alpn: 'postgresql',
    hasStartTls: true,
    detect: detectPostgres,
    accept: async (socket, port) =>
      (await import('./handshake.ts')).serve(socket, { context, service, port }),
  }
}

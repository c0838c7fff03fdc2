// Verifies a node's certificate with a mutual TLS handshake in memory, between a client and a server that both use it.
// OpenSSL thus applies all the rules that peers will: trust, key usage, CA constraints and key sizes.

import { once } from 'node:events'
import { Duplex } from 'node:stream'
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'

/** Resolves with the reason for a rejection, if there is one. It does not check host names. */
export async function tryHandshake(material: SecureContextOptions): Promise<string | undefined> {
  const near: Duplex = streamTo(() => far)
  const far: Duplex = streamTo(() => near)
  // Both sides report their result below, instead of just disconnecting.
  const options = { ...material, rejectUnauthorized: false }
  try {
    const server = createServer({ ...options, requestCert: true })
    const client = connect({ ...options, socket: near, checkServerIdentity: () => undefined })
    const accepting = new Promise<TLSSocket>((resolve, reject) => {
      client.on('error', reject)
      server.on('secureConnection', resolve).on('tlsClientError', reject).emit('connection', far)
    })
    const [accepted] = await Promise.all([accepting, once(client, 'secureConnect')])
    if (!client.authorized) return `${String(client.authorizationError)} as a server certificate`
    return accepted.authorized
      ? undefined
      : `${String(accepted.authorizationError)} as a client certificate`
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    return code ?? message
  } finally {
    near.destroy()
    far.destroy()
  }
}

function streamTo(other: () => Duplex): Duplex {
  return new Duplex({
    read: () => {},
    write(bytes: Buffer, _, done) {
      // TLS must not receive data during its own write.
      queueMicrotask(() => {
        other().push(bytes)
        done()
      })
    },
  })
}

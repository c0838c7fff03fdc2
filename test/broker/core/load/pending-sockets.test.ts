import type { Socket } from 'node:net'
import { expect, it } from 'vitest'
import { loginBytes, PendingSockets } from '../../../../broker/core/load/pending-sockets.ts'

function createSockets() {
  const pending = new PendingSockets()
  const closed: number[] = []
  const add = (remoteAddress: string, remotePort: number): { bytesRead: number } => {
    const socket = {
      remoteAddress,
      remotePort,
      bytesRead: 0,
      destroy: () => closed.push(remotePort),
    }
    pending.add(socket as unknown as Socket, remoteAddress)
    return socket
  }
  return { add, closed, pending }
}

it('closes the sockets of a flooding address before an older one from elsewhere', () => {
  const { add, closed, pending } = createSockets()
  add('192.0.2.1', 1)
  for (let port = 2; port < 1000; port++) {
    add('192.0.2.2', port)
    if (pending.size > 100) pending.closeOne()
  }
  expect(closed).toEqual(Array.from({ length: 899 }, (_, i) => i + 2))
})

it('bounds the input beyond the size of a login, and spares the logins', () => {
  const { add, closed, pending } = createSockets()
  for (const port of [1, 2, 3, 4]) add('192.0.2.1', port).bytesRead = loginBytes + 1000
  add('192.0.2.1', 5).bytesRead = loginBytes
  expect(pending.limitInput(2500)).toBe(2)
  expect(closed).toEqual([3, 4])
})

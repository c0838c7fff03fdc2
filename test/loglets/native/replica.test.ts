// One log server's replica in isolation.

import { expect, it } from 'vitest'
import { position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { Replica, type StoreRequest } from '../../../loglets/native/replica.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'

const storeIn = (replica: Replica, request: StoreRequest): Promise<unknown> =>
  new Promise(done => replica.store(request, done))

it('returns the right bytes for each slice while entries are being stored', async () => {
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
  const loglet = await files.create('000000-abcdef', { kind: 'file', options: {} })
  const replica = await Replica.open(loglet, 'inc')
  const entryOf = (n: number): Uint8Array[] => [Uint8Array.of(n)]
  const store = (at: number): Promise<unknown> =>
    storeIn(replica, { incarnation: 'inc', at, entries: [entryOf(at)], repair: false })
  await store(0)
  await store(1)
  // Position 2 arrives during the read, and precedes another slice in the request.
  const readSlices = loglet.readSlices.bind(loglet)
  loglet.readSlices = async slices => {
    const found = await readSlices(slices)
    await store(2)
    return found
  }
  const slices = [2, 0, 1].map(at => ({ position: position(at), start: 0, length: 1 }))
  expect(await replica.readSlices(slices)).toEqual([
    { gap: 'lost' },
    Uint8Array.of(0),
    Uint8Array.of(1),
  ])
  await replica.close()
})

it('refuses a duplicate after the seal, since its ack could complete a quorum', async () => {
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
  const loglet = await files.create('000000-abcdef', { kind: 'file', options: {} })
  const replica = await Replica.open(loglet, 'inc')
  const request = { incarnation: 'inc', at: 0, entries: [[Uint8Array.of(1)]], repair: false }
  expect([await storeIn(replica, request), await storeIn(replica, request)]).toEqual([
    'stored',
    'stored',
  ])
  await replica.seal()
  expect(await storeIn(replica, request)).toBe('sealed')
  await replica.close()
})

it('stays sealed through two restarts after a repair', async () => {
  const id = '000000-abcdef'
  const params = { kind: 'file', options: {} }
  const disk = new SimDisk()
  await disk.mkdir('loglets')
  const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
  let replica = await Replica.open(await files.create(id, params), 'inc')
  const request = { incarnation: 'inc', entries: [[Uint8Array.of(1)]] }
  await storeIn(replica, { ...request, at: 0, repair: false })
  await replica.seal()
  await storeIn(replica, { ...request, at: 1, repair: true })
  // The first recovery moves the repaired entry to a new file, and the second one reads only that file.
  for (let restart = 0; restart < 2; restart++) {
    disk.crash(() => 'none')
    replica = await Replica.open(await files.openCopy(id, params), 'inc')
    expect(replica.state).toMatchObject({ tail: 2, sealed: true })
  }
  await replica.close()
})

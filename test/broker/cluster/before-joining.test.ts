// Fatal configuration errors are detected before a node contacts its peers. No peer responds here, and it does not
// wait.

import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

const token = `lla_${'a'.repeat(43)}\n`
const clusterSecret = 'a secret that the tests share'
let directory: string

beforeEach(() => {
  directory = temporaryDirectory()
})

/** The startup error of the first of three nodes. */
async function failureWith(options: StartBrokerOptions): Promise<unknown> {
  const ports = [await freePort(), await freePort(), await freePort()]
  const peers = ports.map((port, i) => `n${i + 1}=ws://127.0.0.1:${port}`)
  const data = join(directory, 'data')
  const starting = startBroker({ node: 'n1', peers, clusterSecret, data, port: 0, ...options })
  return starting.then(
    () => undefined,
    error => error as unknown,
  )
}

it('reports an address that does not belong to this machine, with the flag that sets it', async () => {
  expect(await failureWith({ host: '203.0.113.1', insecurePublic: true })).toMatchObject({
    code: 'INVALID_CONFIG',
    hint: expect.stringContaining('--host'),
  })
})

it('reports a port that is in use', async () => {
  const server = createServer()
  await new Promise<void>(resolve => {
    server.listen(0, '127.0.0.1', resolve)
  })
  const { port } = server.address() as AddressInfo
  expect(await failureWith({ port })).toMatchObject({ code: 'PORT_IN_USE' })
  server.close()
})

it('reports an admin token file that others can read, without advising to delete it', async () => {
  const adminTokenFile = join(directory, 'admin.token')
  writeFileSync(adminTokenFile, token, { mode: 0o644 })
  const failure = await failureWith({ authentication: 'required', adminTokenFile })
  expect(failure).toMatchObject({
    code: 'INVALID_CONFIG',
    hint: expect.stringMatching(/^chmod 600 .*; .*on all nodes/),
  })
  expect((failure as { hint: string }).hint).not.toContain('delete')
})

it('reports a missing admin token on a joining node', async () => {
  const options = { authentication: 'required', join: true } as const
  const adminTokenFile = join(directory, 'admin.token')
  expect(await failureWith({ ...options, adminTokenFile })).toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining(`${adminTokenFile} does not exist`),
    hint: expect.stringMatching(/copy it from another node/),
  })
})

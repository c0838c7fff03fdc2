// The errors that a newcomer gets on the way to authentication name a remedy, which works as it is written.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { type Client, connect, type LogloomError } from '../../../../client/index.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { cliPath } from '../../../support/broker-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const grants = [{ resource: 'topic', pattern: 'literal', name: 'a', operations: ['read'] }] as const

const errorOf = (promise: Promise<unknown>): Promise<LogloomError> =>
  promise.then(
    () => expect.unreachable('the call has succeeded'),
    (error: LogloomError) => error,
  )

/** Expects that the broker mints a token with the admin token in `file`, and enforces it. */
async function expectMinting(options: StartBrokerOptions, file: string): Promise<void> {
  await using broker = await startBroker({ port: 0, authentication: 'required', ...options })
  await using backend = await connect(broker.url, { token: readFileSync(file, 'utf8') })
  const { token } = await backend.admin().mintToken({ subject: 'ann', grants })
  await using user = await connect(broker.url, { token })
  expect((await errorOf(user.admin().createTopic('b'))).code).toBe('AUTHORIZATION_FAILED')
}

async function startSecure(options: StartBrokerOptions = {}) {
  const broker = await SecureBroker.start(options)
  onTestFinished(() => broker.close())
  const admin = (await broker.connect()).admin()
  return {
    broker,
    admin,
    connectAs: async (principal: string): Promise<Client> =>
      broker.connect((await admin.createToken({ principal })).token),
    /** Runs a command line in a shell, as the administrator. */
    type: (line: string): Promise<unknown> =>
      promisify(execFile)('sh', ['-c', `logloom() { "$NODE" "$CLI" "$@"; }; ${line}`], {
        env: {
          NODE: process.execPath,
          CLI: cliPath,
          LOGLOOM_URL: broker.url,
          LOGLOOM_TOKEN: broker.adminToken,
        },
      }),
  }
}

const commandIn = ({ hint }: LogloomError): string | undefined =>
  /`(logloom acl create .*)`/.exec(hint)?.[1]

it('mints no token without authentication, and mints one after a restart with it', async () => {
  const data = temporaryDirectory()
  {
    await using broker = await startBroker({ data, port: 0 })
    await using client = await connect(broker.url)
    expect(await errorOf(client.admin().mintToken({ subject: 'ann', grants }))).toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining('would not enforce'),
      hint: expect.stringMatching(/--authentication required.*admin\.token in its data directory/),
    })
  }
  await expectMinting({ data }, join(data, 'admin.token'))
})

it('says that a memory broker creates the token file that it is given', async () => {
  const { hint } = await errorOf(
    startBroker({ loglet: 'memory', port: 0, authentication: 'required' }),
  )
  expect(hint).toMatch(/--admin-token-file .*adminTokenFile: .*creates that file/)
  const adminTokenFile = join(temporaryDirectory(), 'admin.token')
  await expectMinting({ loglet: 'memory', adminTokenFile }, adminTokenFile)
})

it.each([
  ['User:backend', false, 'alter'],
  ['User:auth0|42', true, 'alterConfigs'],
])('names the command that lets %s limit a queue', async (principal, strictAcls, operation) => {
  const { admin, connectAs, type } = await startSecure({ strictAcls })
  const rule = { principal, resource: 'topic', name: 'mail' } as const
  await admin.createAcls([
    { ...rule, operation: 'create' },
    { ...rule, operation: 'write' },
  ])
  const jobs = (await connectAs(principal)).jobs('mail')
  const error = await errorOf(jobs.limit({ rate: 1 }))
  expect(error.message).toBe(`${principal} may not ${operation} topic mail`)
  expect(readFileSync('docs/develop/jobs.md', 'utf8')).toMatch(
    RegExp(`limit \\| .*\`${operation}\``),
  )
  await type(commandIn(error) ?? 'false')
  await jobs.limit({ rate: 1 })
  expect(await admin.listJobQueues()).toMatchObject([{ limit: { rate: 1 } }])
})

it('suggests no command for a scoped token, the cluster, or a name that a shell would interpret', async () => {
  const { admin, broker, connectAs } = await startSecure()
  const ann = (await connectAs('User:ann')).admin()
  const scoped = await broker.connect((await admin.mintToken({ grants })).token)
  for (const call of [
    () => scoped.admin().deleteTopic('a'),
    () => ann.createToken({ principal: 'User:bob' }),
    () => ann.deleteGroup("it's"),
  ]) {
    const error = await errorOf(call())
    expect([error.code, commandIn(error)]).toEqual(['AUTHORIZATION_FAILED', undefined])
  }
})

it("the browser guide's ACLs let the backend limit, pause and run a job queue", async () => {
  const { connectAs, type } = await startSecure()
  const guide = readFileSync('docs/develop/browsers.md', 'utf8').replaceAll('\\\n', '')
  for (const [, line = ''] of guide.matchAll(/^\$ npx (logloom acl create .*)/gm)) await type(line)
  const jobs = (await connectAs('User:backend')).jobs('app.mail')
  await jobs.limit({ concurrency: 1 })
  await jobs.pause()
  await jobs.resume()
  await jobs.add({}, { id: 'a' })
  expect(await Promise.race([jobs.work(() => 'sent'), jobs.result('a')])).toBe('sent')
})

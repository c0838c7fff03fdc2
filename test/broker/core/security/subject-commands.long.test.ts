// Subjects and record keys on the command line, including SQL's writes.

import { expect, it } from 'vitest'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { application } from '../../../support/broker/core/security/end-users.ts'

it('mints, lists and revokes a subject, whose SQL writes need its key', async () => {
  const { admin, broker, dial, key } = await application()
  await admin.createTable('rows')
  const cli = (token: string, ...args: readonly string[]) =>
    run(args, { env: { LOGLOOM_URL: broker.url, LOGLOOM_TOKEN: token } })
  const mint = 'token mint --topic t --topic rows --operation read,write --subject ann --key ann'
  const token = (await cli(key, ...mint.split(' '))).stdout.trim()
  const ann = await dial(token)
  expect((await cli(broker.adminToken, 'connection', 'list')).stdout).toMatch(/User:app .* ann$/m)
  for (const topic of ['t', 'rows']) {
    const insert = (sender: string) =>
      cli(token, 'sql', `insert into "${topic}" (_key, _value) values ('${sender}', 'v')`)
    expect((await insert('bob')).stderr).toContain('except records with the key "ann"')
    expect(await insert('ann')).toMatchObject({ code: 0 })
    expect((await admin.describeTopic(topic)).partitions).toMatchObject([{ endOffset: 1 }])
  }
  const guessed = await cli(broker.adminToken, 'token', 'revoke-subject', 'ann')
  expect(guessed).toMatchObject({ code: 2, stderr: expect.stringContaining('User:app') })
  const { stdout } = await cli(key, 'token', 'revoke-subject', 'ann')
  expect(stdout).toBe('revoked subject ann of User:app\n')
  expect(await ann.closed).toMatchObject({ code: 3005 })
})

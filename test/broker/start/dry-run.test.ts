// `logloom start --dry-run`, and what a plan says about flags whose ids match.

import { cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { dryRun } from '../../../broker/start/dry-run.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import {
  clusterSecret,
  readAll,
  send,
  storageBrokers,
} from '../../support/broker/cluster/storage-brokers.ts'
import { mirrored } from '../../support/broker/start/mirrored.ts'
import { runCli } from '../../support/broker-process.ts'

const silent = { info: () => {}, warn: () => {}, error: () => {} }

it('prints the plan, and creates no directory or token', async () => {
  const data = join((await storageBrokers()).root, 'new')
  const flags = ['--data', data, '--authentication', 'required', '--assume-loss']
  expect(await runCli(['start', '--dry-run', ...flags])).toMatchObject({
    code: 0,
    stdout:
      `create: this start creates a new, empty log in ${data}, on striped:auto:file\n` +
      '  --assume-loss has no effect, because the log is new\n',
  })
  expect(existsSync(data)).toBe(false)
})

it('prints the plan for the directory of a running broker, and fails as the start would', async () => {
  const { start, spec } = await storageBrokers()
  const running = await start()
  const flags = ['--data', running.data, '--storage', spec(), '--format', 'json']
  const { code, stdout, stderr } = await runCli(['start', '--dry-run', ...flags])
  expect([code, JSON.parse(stdout)]).toMatchObject([
    1,
    { event: 'plan', plan: 'resume', flags: [] },
  ])
  expect(stderr).toContain('DATA_DIR_LOCKED')
  await send(running, 'a')
})

it('explains that a log server only marks its replicas as restored', async () => {
  const { root: data } = await storageBrokers()
  const node = { node: 'n1', peers: ['n1=ws://127.0.0.1:1'], clusterSecret, roles: ['logserver'] }
  expect(
    await dryRun({ ...node, data, assumeLoss: true, join: true }, 'logserver', silent),
  ).toMatchObject({
    plan: 'logServer',
    flags: [
      { setting: 'assumeLoss', effect: 'applies' },
      { setting: 'join', effect: 'applies' },
    ],
  })
})

it('names the id of the mirror to remove, and the loss to accept', async () => {
  const { primary, root, s3, spec } = await mirrored('both', {}, broker => send(broker, 'a'))
  const explain = async (removeMirror: string): Promise<string | undefined> =>
    (await dryRun({ data: primary.data, removeMirror }, 'broker', silent)).flags[0]?.description
  const [, id = ''] = /has no effect, .* is (\S+)$/.exec(`${await explain('mistyped')}`) ?? []
  expect(await explain(id)).toContain(`--remove-mirror removes the mirror ${spec()} from this log`)
  await primary.close()
  s3.objects.delete(`${[...s3.objects.keys()].find(key => /^log\/000000-.*\/b\//.test(key))}`)
  const options = { data: join(root, 'new'), storage: spec(), promote: true }
  const { details } = (await dryRun(options, 'broker', silent).catch(
    error => error,
  )) as LogloomError
  const { flags } = await dryRun(
    { ...options, acceptLoss: String(details['loss']) },
    'broker',
    silent,
  )
  expect(flags[1]).toMatchObject({
    effect: 'applies',
    description: expect.stringContaining('gives up'),
  })
})

it('a start is planned again if its directory changes before it is locked', async () => {
  const { root, s3, start } = await storageBrokers()
  const other = await start({ storage: '' })
  await send(other, 'a').then(() => other.close())
  const data = join(root, 'new')
  s3.before = () => void (existsSync(data) || cpSync(other.data, data, { recursive: true }))
  await (await start({ data })).close()
  expect(await readAll(await start())).toEqual(['a'])
})

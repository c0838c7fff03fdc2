// Subjects, record keys in grants and revocations need feature level 23, and read keys level 26. They need
// authentication too, so they have a rolling upgrade of their own.

import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'vitest'
import { ScopedTokens } from '../../../broker/core/security/scoped-tokens.ts'
import { type Client, connect } from '../../../client/index.ts'
import { cliPath } from '../../support/broker/cli/cli-process.ts'
import { chat, rejected } from '../../support/broker/core/security/end-users.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { withRelease } from './releases.ts'

const unsupported = { code: 'UNSUPPORTED_VERSION' }
const plain = { grants: [chat()] }
/** The tokens that each release lacks. */
const gated = {
  '0.9.1': [{ ...plain, subject: 'ann' }, { grants: [{ ...chat(), key: 'ann' }] }],
  '0.12.0': [
    { subject: 'ann', grants: [{ ...chat(), readKey: 'ann' }] },
    { grants: [{ ...chat(), readKeyPrefix: 'ann/' }] },
  ],
}

type Version = keyof typeof gated

async function as<T>(url: string, token: string, work: (client: Client) => Promise<T>): Promise<T> {
  const client = await connect(url, { token })
  try {
    return await work(client)
  } finally {
    await client.close()
  }
}

const ping = (url: string, token: string): Promise<unknown> =>
  as(url, token, client => client.admin().ping())

export function checkSubjectUpgrade(version: Version): Promise<void> {
  return withRelease(version, before =>
    withDirectory(async directory => {
      const [file, root] = [
        join(directory, 'admin.token'),
        `lla_${randomBytes(32).toString('base64url')}`,
      ]
      await writeFile(file, root, { mode: 0o600 })
      const args = ['--authentication', 'required', '--admin-token-file', file]
      const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
        ...before,
        args,
      })
      const upgrade = async (node: number): Promise<void> => {
        await cluster.kill(node, 'SIGTERM')
        await cluster.startNode(node, cliPath)
        await expect.poll(() => cluster.isHealthy()).toBe(true)
      }
      try {
        for (const node of [0, 1]) await upgrade(node)
        await expectClosed(version, cluster.urls, root)
        await upgrade(2)
        await expectOpen(version, cluster.urls, root)
      } finally {
        await cluster.close()
      }
    }),
  )
}

async function expectClosed(
  version: Version,
  urls: readonly string[],
  root: string,
): Promise<void> {
  const [upgraded = '', , old = ''] = urls
  for (const [url, error] of [
    [upgraded, unsupported],
    [old, { code: 'UNKNOWN_OP' }],
  ] as const) {
    await as(url, root, async client => {
      const admin = client.admin()
      // The old broker mints a token without the restriction, which the SDK must not return.
      for (const token of gated[version])
        await expect(admin.mintToken(token)).rejects.toMatchObject(unsupported)
      if (version === '0.9.1') await expect(admin.revokeSubject('ann')).rejects.toMatchObject(error)
      const { token } = await admin.mintToken(plain)
      for (const other of urls) await ping(other, token)
    })
  }
}

async function expectOpen(
  version: Version,
  [first = '', , last = '']: readonly string[],
  root: string,
): Promise<void> {
  await as(first, root, async client => {
    const admin = client.admin()
    await expect.poll(() => admin.revokeSubject('ann')).toBeDefined()
    for (const token of gated[version])
      await expect.poll(() => admin.mintToken(token)).toBeDefined()
    for (const token of gated[version]) await ping(last, (await admin.mintToken(token)).token)
  })
}

/** An old broker can get such a token after a rollback from a snapshot, since it keeps its signing key. */
export function checkOldBrokerRejectsTokens(version: Version): Promise<void> {
  return withRelease(version, before =>
    withDirectory(async data => {
      const secret = randomBytes(32)
      await writeFile(join(data, 'token.key'), secret.toString('base64url'), { mode: 0o600 })
      const broker = await startBrokerProcess({
        data,
        cli: before.cli,
        args: ['--authentication', 'required'],
      })
      try {
        const minter = { name: 'User:app', mechanism: 'jwt', superUser: false } as const
        const tokens = new ScopedTokens(secret)
        const expiresAt = Date.now() + 3_600_000
        await ping(broker.url, tokens.mint(minter, plain.grants, expiresAt))
        for (const { grants, ...fields } of gated[version]) {
          const token = tokens.mint({ ...minter, ...fields }, grants, expiresAt)
          for (const each of [token, token.replace(/\.[23]$/, '')])
            await expect(ping(broker.url, each)).rejects.toMatchObject(rejected)
        }
      } finally {
        await broker.kill('SIGKILL')
      }
    }),
  )
}

// Other users cannot read what a broker stores, whatever the modes were before its start.

import { chmodSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const modeOf = (path: string): number => statSync(path).mode & 0o7777
const pathsIn = (root: string): readonly string[] =>
  readdirSync(root, { recursive: true, encoding: 'utf8' }).map(name => join(root, name))

async function writeOneRecord(data: string, logDir: string): Promise<void> {
  const broker = await startBroker({ data, logDirs: [logDir], port: 0 })
  const client = await connect(broker.url)
  await client
    .admin()
    .createTopic('users', { config: { 'logloom.key.index': 'true' }, ifNotExists: true })
  await client.producer().send('users', { key: 'ann', value: 'secret' })
  await client.close()
  await broker.close()
}

it("creates private files in directories that existed, and later tightens only the broker's own", async () => {
  const [data, logDir] = [temporaryDirectory(), temporaryDirectory()]
  for (const root of [data, logDir]) chmodSync(root, 0o755)
  await writeOneRecord(data, logDir)
  const own = [data, logDir].flatMap(pathsIn)
  expect(own.filter(path => modeOf(path) & 0o007)).toEqual([])

  for (const path of own) chmodSync(path, statSync(path).isDirectory() ? 0o775 : 0o664)
  mkdirSync(join(data, 'cache'))
  writeFileSync(join(data, 'cache/notes'), '')
  const foreign = [data, logDir, join(data, 'cache'), join(data, 'cache/notes')]
  for (const path of foreign) chmodSync(path, 0o755)
  await writeOneRecord(data, logDir)
  const exposed = [data, logDir]
    .flatMap(root => [root, ...pathsIn(root)])
    .filter(path => modeOf(path) & 0o007)
  expect(exposed.toSorted()).toEqual(foreign.toSorted())
  expect(
    [join(data, 'state'), join(logDir, 'loglets'), join(data, 'cluster.json')].map(modeOf),
  ).toEqual([0o770, 0o770, 0o660])
})

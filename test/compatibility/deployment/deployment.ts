// What the deployment tests share: a project with a packed package installed, and a broker behind the manual's nginx.

import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { framings, topicWith } from '../../support/client/reader/kafka-batches.ts'
import { readPages } from '../../support/docs/pages.ts'
import { projectPathOf } from '../../support/docs/samples.ts'
import { lacksNginx, type Nginx, prefix, startNginx } from '../../support/nginx.ts'
import { npm, packClient, packLogloom } from '../../support/packages.ts'
import { createDirectory, removeDirectorySync } from '../../support/temp-directory.ts'
import { toolsDirectory } from '../../support/tools-directory.ts'

export type PackageName = 'logloom' | 'logloom-client'

/** Where setup.sh installs. Projects are created below it, and so find these tools. */
export const webTools = join(toolsDirectory, 'deployment/web')
/** True where the tests cannot run. In CI they fail instead. */
export const lacksTools = lacksNginx || (!existsSync(webTools) && process.env['CI'] !== 'true')
/** The site's name, which the browsers resolve to loopback. Unlike `localhost`, the broker does not trust it. */
export const siteHost = 'app.test'

const long = 'é'.repeat(3000)

/** The result of project/lib/exercise.js in each runtime. */
export const exercised = {
  own: ['é', long, 'é', long, 'bytes', '{"a":[1]}'],
  gzip: [long],
  kafka: ['value 0', 'value 0', 'value 0', 'value 0'],
  filtered: ['bytes'],
  row: 'row',
  stream: 'stream',
  consumed: long,
  job: 'job',
  warnings: [],
}

/** Creates a project from project/ and the guide's Next.js samples, and installs the package. @returns its directory */
export async function createProject(name: PackageName): Promise<string> {
  const directory = createDirectory(webTools)
  cpSync(join(import.meta.dirname, 'project'), directory, { recursive: true })
  const own = ['lib/exercise.js', 'app/hooks.jsx'].map(path => ({
    path,
    text: readFileSync(join(directory, path), 'utf8'),
  }))
  const samples = readPages()
    .flatMap(({ blocks }) => blocks)
    .map(({ text }) => ({ path: projectPathOf(text), text }))
  for (const { path, text } of [...own, ...samples]) {
    if (path === undefined) continue
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    const renamed = text.replaceAll(/'logloom(?:\/client|(\/react))'/g, "'logloom-client$1'")
    writeFileSync(join(directory, path), name === 'logloom' ? text : renamed)
  }
  writeFileSync(join(directory, 'package.json'), '{"private":true}')
  writeFileSync(join(directory, 'tsconfig.json'), '{"compilerOptions":{"strict":true}}')
  const tarball =
    name === 'logloom' ? (await packLogloom(directory)).tarball : await packClient(directory)
  await npm(directory, ['install', '--no-package-lock', tarball])
  return directory
}

export interface Deployment {
  readonly broker: SecureBroker
  readonly nginx: Nginx
  /** The broker's URL through the proxy: for browsers, and for servers that have `env`. */
  readonly urls: { readonly browser: string; readonly server: string }
  /** The environment of a server, which trusts the proxy's certificate. */
  readonly env: NodeJS.ProcessEnv
  close(): Promise<void>
}

/** Starts a broker as operations.md says, with the topics that exercise.js reads. `site` is as in `startNginx`. */
export async function startDeployment(site: string): Promise<Deployment> {
  // The raw Kafka client cannot authenticate.
  const broker = await SecureBroker.start({ loglet: 'file', authentication: 'none' })
  const side = sideOf({ broker: { port: broker.running?.port ?? 0 } })
  await topicWith(side, 'kafka', [framings.gzip, framings.snappy, framings.lz4, framings.zstd], 1)
  side.close()
  await broker.running?.close()
  await broker.start({ loglet: 'file', tlsTerminatedUpstream: true, allowedHosts: [siteHost] })
  await (await broker.connect()).producer({ compressionType: 'gzip' }).send('gzip', { value: long })
  const nginx = await startNginx(broker.running?.port ?? 0, site)
  const urlOf = (host: string): string => `wss://${host}:${nginx.port}${prefix}/`
  const ca = join(broker.root, 'ca.crt')
  writeFileSync(ca, nginx.ca)
  return {
    broker,
    nginx,
    urls: { browser: urlOf(siteHost), server: urlOf('localhost') },
    env: { ...process.env, NODE_EXTRA_CA_CERTS: ca },
    close: async () => {
      await nginx.close()
      await broker.close()
    },
  }
}

export function removeProject(directory: string | undefined): void {
  if (directory !== undefined) removeDirectorySync(directory)
}

// Runs the nginx configuration of docs/operate/deploy.md, with only its ports and files changed.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePort } from '../harness/free-port.ts'
import { rootDirectory } from '../repo/sources.ts'
import { TestCa } from './broker/core/security/certificates.ts'
import { createDirectory, removeDirectorySync } from './temp-directory.ts'
import { until } from './until.ts'

const program = ['/usr/sbin/nginx', '/usr/bin/nginx', '/usr/local/bin/nginx'].find(existsSync)
/** True where tests that need nginx cannot run. In CI they fail instead. */
export const lacksNginx = program === undefined && process.env['CI'] !== 'true'
/** The path prefix in the manual. */
export const prefix = '/stream'

export interface Nginx {
  readonly port: number
  /** The same server without TLS, for clients that cannot be given a CA. */
  readonly plainPort: number
  /** The CA of its certificate for `localhost`, in PEM. */
  readonly ca: string
  close(): Promise<void>
}

/** `site` is added to the `server` block, for the paths outside the prefix. */
export async function startNginx(brokerPort: number, site = ''): Promise<Nginx> {
  const directory = createDirectory()
  const [port, plainPort] = [await freePort(), await freePort()]
  const authority = new TestCa()
  const { cert, key } = authority.issue({ names: ['localhost'] })
  writeFileSync(join(directory, 'example.com.crt'), cert)
  writeFileSync(join(directory, 'example.com.key'), key)
  const page = readFileSync(join(rootDirectory, 'docs/operate/deploy.md'), 'utf8')
  const server = (/```nginx\n([^]*?)```/.exec(page)?.[1] ?? '')
    .replace('listen 443', `listen 127.0.0.1:${plainPort}; listen 127.0.0.1:${port}`)
    .replaceAll('/etc/ssl', directory)
    .replace('127.0.0.1:5640', `127.0.0.1:${brokerPort}`)
    .replace(/\}\n$/, () => `${site} }`)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    name => `${name}_temp_path ${directory}/${name};`,
  )
  // Without a master process, nginx keeps the user who owns the directory.
  writeFileSync(
    join(directory, 'nginx.conf'),
    `daemon off; master_process off; pid nginx.pid; error_log stderr crit;
    events {} http { access_log off; ${paths.join(' ')}\n${server} }`,
  )
  const child = spawn(program ?? 'nginx', ['-p', directory, '-c', 'nginx.conf'], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const exited = once(child, 'exit')
  // It writes this file once it listens.
  await until(() => existsSync(join(directory, 'nginx.pid')) || child.exitCode !== null)
  if (child.exitCode !== null) throw new Error(`nginx exited with ${child.exitCode}`)
  const close = async (): Promise<void> => {
    child.kill('SIGKILL')
    await exited
    removeDirectorySync(directory)
  }
  return { port, plainPort, ca: authority.cert, close }
}

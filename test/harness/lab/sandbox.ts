// Runs a script in its own network, mount and PID namespaces, where it can build a `LabNetwork`.
//
// No interface or route leaves a sandbox, so several can use the same addresses at once. The kernel removes its
// processes, links and mounts when the script ends, or when the process that started it dies.

import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { NotRunError } from '../not-run-error.ts'
import { type LaunchedProcess, startProgram } from '../processes.ts'

/** The Debian package of each program. */
export type Tools = Readonly<Record<string, string>>

const basicTools: Tools = {
  ip: 'iproute2',
  tc: 'iproute2',
  openssl: 'openssl',
  setpriv: 'util-linux',
  unshare: 'util-linux',
}
const namespaceFlags = ['--net', '--pid', '--mount-proc', '--kill-child']

/** What this machine lacks for a sandbox whose script also needs `tools`, or undefined. */
export function findSandboxProblem(tools: Tools = {}): string | undefined {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    return 'network namespaces need root on Linux'
  for (const [tool, name] of Object.entries({ ...basicTools, ...tools })) {
    if (spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0) continue
    return `${tool} is not installed: run \`apt-get install ${name}\``
  }
  const probe = 'tc qdisc add dev lo root tbf rate 1mbit burst 8000 latency 50ms'.split(' ')
  const { status, stderr } = spawnSync('unshare', [...namespaceFlags, ...probe], {
    encoding: 'utf8',
  })
  if (status === 0) return undefined
  return `network namespaces need CAP_SYS_ADMIN, CAP_NET_ADMIN and a kernel with sch_tbf (${stderr.trim()})`
}

/** The script must begin with {@link enterSandbox}. Stop it with SIGKILL. @throws {NotRunError} with what is missing */
export function startSandbox(
  script: string,
  args: readonly string[],
  tools?: Tools,
): LaunchedProcess {
  const problem = findSandboxProblem(tools)
  if (problem !== undefined) throw new NotRunError(problem)
  const directory = mkdtempSync(join(tmpdir(), 'logloom-lab-'))
  const command = ['unshare', ...namespaceFlags, process.execPath, script, ...args]
  const sandbox = startProgram('setpriv', ['--pdeathsig=KILL', ...command], {
    env: { LAB_DIRECTORY: directory },
  })
  sandbox.child.once('exit', () => rmdirSync(directory))
  return sandbox
}

/** Changes to an empty directory in memory, so that disks do not affect the results. @throws outside a sandbox */
export function enterSandbox(): void {
  const { LAB_DIRECTORY: directory } = process.env
  if (directory === undefined || process.pid !== 1)
    throw new Error('run this script with startSandbox')
  execFileSync('mount', ['-t', 'tmpfs', 'lab', directory])
  process.chdir(directory)
  run('mount -t tmpfs lab /run')
}

/** Runs a command whose arguments contain no spaces, with these lines as its input. @throws with its stderr */
export function run(command: string, lines: readonly string[] = []): string {
  const [program = '', ...args] = command.split(/\s+/)
  const input = lines.map(line => `${line}\n`).join('')
  return execFileSync(program, args, { input, encoding: 'utf8', stdio: 'pipe' })
}

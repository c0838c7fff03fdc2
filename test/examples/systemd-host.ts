// A machine for the tests of a unit: the real systemd, as PID 1 of a container with its own network and cgroup.
//
// It loads only the units in its own /etc, with empty targets in place of a boot, so that nothing configures the kernel
// that it shares with this machine.

import { execFile, execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { startProgram } from '../harness/processes.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { until } from '../support/until.ts'
import { inContainer, packageDirectory } from './container.ts'

export interface SystemdHost {
  /** Runs a script as root, in /root. @returns its output @throws with its output if a command fails */
  sh(script: string): Promise<string>
  /** Writes a file in /etc or /root. */
  write(path: string, content: string): void
}

const targets = ['sysinit', 'basic', 'multi-user', 'network-online', 'shutdown']
const journalUnits = ['systemd-journald.service', 'systemd-journald.socket']
const etcFiles = ['passwd', 'group', 'login.defs', 'os-release', 'ld.so.cache']
const capabilities = [
  ['CHOWN', 'DAC_OVERRIDE', 'DAC_READ_SEARCH', 'FOWNER', 'FSETID', 'KILL', 'MKNOD', 'NET_ADMIN'],
  ['SETGID', 'SETUID', 'SETPCAP', 'SYS_ADMIN', 'SYS_CHROOT', 'SYS_PTRACE'],
].flat()
const environment = { container: 'logloom-test', SYSTEMD_UNIT_PATH: '/etc/systemd/system' }

export async function bootSystemd(): Promise<SystemdHost> {
  const root = temporaryDirectory()
  const folders = ['etc', 'home', 'mnt', 'root', 'var']
  for (const folder of [...folders, 'etc/systemd/system', 'var/lib', 'var/tmp'])
    fs.mkdirSync(join(root, folder), { recursive: true })
  const write = (path: string, content: string): void => fs.writeFileSync(join(root, path), content)
  for (const name of etcFiles) write(`etc/${name}`, fs.readFileSync(`/etc/${name}`, 'utf8'))
  write('etc/hosts', '127.0.0.1 localhost\n')
  write('etc/machine-id', `${randomBytes(16).toString('hex')}\n`)
  write('etc/systemd/journald.conf', '[Journal]\nReadKMsg=no\nAudit=\n')
  for (const name of targets) write(`etc/systemd/system/${name}.target`, '[Unit]\n')
  write('etc/systemd/system/basic.target', `[Unit]\nWants=${journalUnits.join(' ')}\n`)
  for (const name of journalUnits)
    write(`etc/systemd/system/${name}`, fs.readFileSync(`/lib/systemd/system/${name}`, 'utf8'))

  const cgroup = createCgroup()
  const args = [
    ['--unshare-net', '--unshare-cgroup', '--cap-drop', 'ALL', '--json-status-fd', '1'],
    ...capabilities.flatMap(name => ['--cap-add', `CAP_${name}`]),
    ...folders.flatMap(folder => ['--bind', join(root, folder), `/${folder}`]),
    ['--tmpfs', '/run', '--perms', '1777', '--tmpfs', '/tmp', '--ro-bind', '/sys', '/sys'],
    ['--tmpfs', '/usr/lib/systemd/system-generators'],
    ...Object.entries(environment).flatMap(pair => ['--setenv', ...pair]),
  ].flat()
  const boot = `mount -t cgroup2 cgroup2 /sys/fs/cgroup && mount --make-rshared / &&
    exec /lib/systemd/systemd --unit=basic.target --log-target=journal`
  const enter = `echo $$ > ${cgroup}/cgroup.procs && exec "$@"`
  const container = startProgram('sh', [
    '-c',
    enter,
    'sh',
    ...inContainer(args, ['sh', '-c', boot]),
  ])
  onTestFinished(() => container.stop('SIGKILL'))
  const { 'child-pid': pid } = JSON.parse(await container.line()) as { 'child-pid': number }

  const sh = (script: string): Promise<string> => {
    const npm = `npm() { dirname ${packageDirectory}; }`
    const command = ['--target', `${pid}`, '--all', 'bash', '-euc', `cd /root; ${npm}\n${script}`]
    const env = { PATH: '/usr/local/bin:/usr/sbin:/usr/bin', HOME: '/root', ...environment }
    return new Promise((resolve, reject) =>
      execFile('nsenter', command, { env }, (error, stdout, stderr) =>
        error ? reject(new Error(`${script}\n${stdout}${stderr}`)) : resolve(stdout + stderr),
      ),
    )
  }
  // Until the container is set up, its process still sees this machine's root.
  await container.untilReady(
    async () => fs.readFileSync(`/proc/${pid}/comm`, 'utf8') === 'systemd\n',
  )
  await expect.poll(() => sh('systemctl is-active systemd-journald')).toBe('active\n')
  return { sh, write }
}

/** Below this process's cgroup. It is removed after the test. */
function createCgroup(): string {
  const [, mount] = /^\S+ (\S+) cgroup2 /m.exec(fs.readFileSync('/proc/mounts', 'utf8')) ?? []
  const [, own] = /^0::(.*)$/m.exec(fs.readFileSync('/proc/self/cgroup', 'utf8')) ?? []
  if (mount === undefined || own === undefined) throw new Error('systemd needs cgroup2')
  const cgroup = join(mount, own, `logloom-test-${randomBytes(6).toString('hex')}`)
  fs.mkdirSync(cgroup)
  onTestFinished(async () => {
    const events = join(cgroup, 'cgroup.events')
    await until(() => fs.readFileSync(events, 'utf8').includes('populated 0'))
    execFileSync('find', [cgroup, '-depth', '-type', 'd', '-delete'])
  })
  return cgroup
}

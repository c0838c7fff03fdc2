// Installs examples/systemd with the manual's commands and settings, and runs it under systemd.
//
// Areas: broker/start, broker/cli

import { describe, expect, it } from 'vitest'
import { TestCa } from '../support/broker/core/security/certificates.ts'
import { readPages } from '../support/docs/pages.ts'
import { lacksContainers } from './container.ts'
import { bootSystemd, type SystemdHost } from './systemd-host.ts'

const pages = readPages()
const settingsFile = '/etc/logloom/logloom.json'
const produce = 'seq 1000 | logloom produce orders'
const count = 'logloom consume orders -e | wc -l'

/** The code block of a page that contains `text`. */
function blockOf(page: string, text: string): string {
  const blocks = pages.find(({ name }) => name === `docs/operate/${page}`)?.blocks ?? []
  const found = blocks.map(block => block.text).filter(block => block.includes(text))
  expect(found).toHaveLength(1)
  return found[0] as string
}

async function install(): Promise<SystemdHost> {
  const host = await bootSystemd()
  await host.sh(blockOf('deploy.md', 'useradd'))
  return host
}

const show = async (host: SystemdHost, property: string): Promise<string> =>
  (await host.sh(`systemctl show logloom --value -p ${property}`)).trim()

const journal = (host: SystemdHost): Promise<string> => host.sh('journalctl -u logloom -o cat')

function writeCertificate(host: SystemdHost, ca: TestCa, name: string, names: string[]): void {
  const { cert, key } = ca.issue({ names })
  host.write('root/ca.crt', ca.cert)
  host.write(`root/${name}.crt`, cert)
  host.write(`root/${name}.key`, key)
}

describe.skipIf(lacksContainers)('the systemd unit', () => {
  it('is valid, confines the broker, restarts it after kill -9, and stops it cleanly', async () => {
    const host = await install()
    expect(await host.sh('systemd-analyze verify --man=no logloom.service')).toBe('')
    await host.sh(blockOf('deploy.md', 'systemctl enable'))
    await host.sh(produce)

    const pid = await show(host, 'MainPID')
    const status = await host.sh(`cat /proc/${pid}/status`)
    expect(status).toMatch(/^CapBnd:\t0+$[^]*^Seccomp:\t2$/m)
    const inSandbox = (script: string): Promise<string> =>
      host.sh(`nsenter --target ${pid} --mount setpriv --reuid logloom --regid logloom \
        --clear-groups env HOME=/home/logloom sh -c '${script}'`)
    await host.sh('chmod 777 /etc/logloom')
    await expect(inSandbox('touch /etc/logloom/x')).rejects.toThrow('Read-only file system')
    await expect(inSandbox('ls /home')).rejects.toThrow('Permission denied')
    // An operator's own `ExecStartPost` or timer runs the CLI with that home.
    expect(await inSandbox('logloom health')).toMatch(/^STATUS +ok/)

    await host.sh(`kill -9 ${pid}`)
    await expect.poll(() => show(host, 'NRestarts')).toBe('1')
    expect(await host.sh(`logloom health --wait 60 >/dev/null; ${count}`)).toBe('1000\n')
    await host.sh('systemctl stop logloom')
    expect([await show(host, 'Result'), await show(host, 'ExecMainStatus')]).toEqual([
      'success',
      '0',
    ])
  })

  it('names invalid settings in the journal, and starts once they are corrected', async () => {
    const host = await install()
    host.write(settingsFile, '{ "histroyMs": "24h" }')
    await host.sh('systemctl start logloom')
    await expect.poll(() => journal(host)).toContain('unknown key histroyMs')
    host.write(settingsFile, '{}')
    expect(await host.sh('logloom health --wait 60')).toMatch(/^STATUS +ok/)
  })

  it('serves TLS and SQL from two disks, reloads a certificate and a third, and waits for a mount', async () => {
    const host = await install()
    const names = ['broker.example.com']
    await host.sh('ip address add 10.0.0.1 dev lo; echo 10.0.0.1 broker.example.com >> /etc/hosts')
    writeCertificate(host, new TestCa(), 'tls', names)
    await host.sh('mkdir /mnt/a /mnt/b /mnt/c')
    const settings = { ...JSON.parse(blockOf('deploy.md', '"logDirs"')), sql: true } as {
      readonly logDirs: readonly string[]
    }
    host.write(settingsFile, JSON.stringify(settings))
    const client = blockOf('deploy.md', 'LOGLOOM_CA_FILE')
    const logloom = (script: string) => host.sh(`{ ${client} } >/dev/null; ${script}`)
    await host.sh(blockOf('deploy.md', 'chown logloom'))
    await logloom(produce)
    const stripes = async (): Promise<readonly string[]> =>
      (await host.sh("find /mnt -path '*/loglets/*' -type f | cut -d/ -f3 | sort -u")).split('\n')
    expect(await stripes()).toEqual(['a', 'b', ''])
    const query = `curl -sS --cacert ca.crt -H "authorization: Bearer $(cat $LOGLOOM_TOKEN_FILE)" \
      https://broker.example.com:5640/sql -d '{"sql":"select count(*) as n from orders"}'`
    expect(await logloom(query)).toContain('"n":1000')

    writeCertificate(host, new TestCa('renewed'), 'tls', names)
    const logDirs = [...settings.logDirs, '/mnt/c']
    host.write(settingsFile, JSON.stringify({ ...settings, logDirs }))
    await host.sh('cp tls.crt tls.key /etc/logloom; chown logloom /mnt/c; systemctl reload logloom')
    await expect.poll(() => logloom(produce).then(stripes)).toEqual(['a', 'b', 'c', ''])
    expect(await show(host, 'NRestarts')).toBe('0')

    const written = await logloom(count)
    await host.sh(
      'systemctl stop logloom; mv /mnt/b /mnt/late; mkdir /mnt/b; systemctl start logloom',
    )
    await expect.poll(() => journal(host)).toContain('LOG_LOST')
    await host.sh('mount --bind /mnt/late /mnt/b')
    expect(await logloom(count)).toBe(written)
  })

  it("runs a cluster's node, which waits for the others", async () => {
    const host = await install()
    const ca = new TestCa()
    for (const n of [1, 2, 3]) {
      writeCertificate(host, ca, `n${n}`, [`n${n}`, `10.0.0.${n}`])
      await host.sh(`ip address add 10.0.0.${n} dev lo`)
    }
    host.write('root/secret', 'a secret of more than sixteen bytes\n')
    host.write('root/admin.token', `lla_${'x'.repeat(43)}`)
    await host.sh(`chmod 600 *; ln -s . keys\n${blockOf('cluster.md', '-t /etc/logloom')}`)
    const settings = blockOf('cluster.md', '"peers"')
    host.write(settingsFile, settings)
    await host.sh(blockOf('cluster.md', 'systemctl enable'))
    await expect.poll(() => journal(host)).toContain('waiting for a cluster quorum')

    for (const n of [2, 3]) {
      const own = settings.replaceAll(/(?<="(?:n|10\.0\.0\.))1(?=[".])/g, `${n}`)
      await host.sh(`mkdir /mnt/${n}; cp * /mnt/${n} 2>/dev/null || true`)
      host.write(`mnt/${n}/logloom.json`, own)
      await host.sh(`systemd-run --working-directory=/mnt/${n} logloom start`)
    }
    const client = blockOf('cluster.md', 'LOGLOOM_CA_FILE=keys')
    expect(await host.sh(`{ ${client} ${produce}; } &>/dev/null; ${count}`)).toBe('1000\n')
    expect(await show(host, 'NRestarts')).toBe('0')
  })
})

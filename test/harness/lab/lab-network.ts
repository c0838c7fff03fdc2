// Hosts in network namespaces, whose links the kernel filters and limits. It exists inside a sandbox (sandbox.ts).
//
//   n1   n2   n3 …         each host has one link to each of two bridges
//   ├────┼────┼── peer     the nodes reach each other at HOST.peer.test, and so can clients that should share that link
//   └────┴────┴── client   the sandbox's script reaches them at HOST.client.test

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { startProgram } from '../processes.ts'
import { run } from './sandbox.ts'

export const subnets = ['client', 'peer'] as const
export type Subnet = (typeof subnets)[number]

/** Packets between nodes. An absent host means any. */
export interface PacketFilter {
  readonly from?: string
  readonly to?: string
  /** A further condition in the syntax of nftables, such as `tcp dport 5740`. */
  readonly match?: string
}

interface Traffic {
  /** With all headers. */
  readonly bytes: number
  readonly packets: number
}

export type InterfaceCounters = Readonly<Record<'received' | 'sent', Traffic>>

const prefixes: Readonly<Record<Subnet, string>> = { client: '10.1.0', peer: '10.2.0' }

export function hostName(host: string, subnet: Subnet): string {
  return `${host}.${subnet}.test`
}

export class LabNetwork {
  readonly hosts: readonly string[]

  private constructor(count: number) {
    this.hosts = Array.from({ length: count }, (_, i) => `n${i + 1}`)
  }

  static create(count: number): LabNetwork {
    const network = new LabNetwork(count)
    run('ip -batch -', [
      'link set lo up',
      ...subnets.map(subnet => `link add name ${subnet}-bridge up type bridge`),
      `address add ${prefixes.client}.254/24 dev client-bridge`,
      ...configureInterface('peer-bridge', 'peer', `${prefixes.peer}.254`),
    ])
    for (const host of network.hosts) network.addHost(host)
    const names = network.hosts.flatMap(host =>
      subnets.map(subnet => `${network.address(host, subnet)} ${hostName(host, subnet)}\n`),
    )
    writeFileSync('hosts', ['127.0.0.1 localhost\n', ...names].join(''))
    run('mount --bind hosts /etc/hosts')
    return network
  }

  address(host: string, subnet: Subnet): string {
    return `${prefixes[subnet]}.${this.hosts.indexOf(host) + 1}`
  }

  /** The prefix that runs a command on the host. */
  wrapper(host: string): readonly [string, ...string[]] {
    return ['ip', 'netns', 'exec', host]
  }

  /** Drops these packets from now on, instead of those of the last call. ARP still passes. */
  drop(filters: readonly PacketFilter[]): void {
    const rules = filters.map(({ from, to, match = '' }) => {
      const [source, target] = [from, to].map(host =>
        host === undefined ? `${prefixes.peer}.0/24` : this.address(host, 'peer'),
      )
      return `add rule bridge lab faults ip saddr ${source} ip daddr ${target} ${match} drop`
    })
    run('nft -f -', [
      'add table bridge lab',
      'add chain bridge lab faults { type filter hook forward priority 0; }',
      'flush table bridge lab',
      ...rules,
    ])
  }

  /** Disconnects the host from both bridges. Its links stay up, so that nobody gets an error. */
  silence(host: string): void {
    run(
      'ip -batch -',
      subnets.map(subnet => `link set ${subnet}-${host} nomaster`),
    )
  }

  /** Limits each direction of the host's link, with a drop-tail queue of 50 ms. */
  limit(host: string, bytesPerSecond: number, subnet: Subnet = 'peer'): void {
    const burstBytes = Math.max(8000, Math.round(bytesPerSecond / 50))
    const qdisc = `root tbf rate ${bytesPerSecond}bps burst ${burstBytes} latency 50ms`
    run(`tc qdisc replace dev ${subnet}-${host} ${qdisc}`)
    run(`tc -netns ${host} qdisc replace dev ${subnet}0 ${qdisc}`)
  }

  /** Delays each direction of the host's peer link, once. It uses `wirefilter`, because not all kernels have netem. */
  async delay(host: string, ms: number): Promise<void> {
    const [near, far, bridge] = [`near-${host}`, `far-${host}`, `delay-${host}`]
    const hub = resolve(`${host}.hub`)
    run('ip -batch -', [
      `link add name ${bridge} up type bridge`,
      ...[near, far].map(tap => `tuntap add ${tap} mode tap`),
      `link set ${near} up master ${bridge}`,
      `link set ${far} up master peer-bridge`,
    ])
    const hubProcess = startProgram('vde_switch', ['--hub', '--tap', near, '--sock', hub])
    await hubProcess.untilReady(async () => existsSync(`${hub}/ctl`))
    const wire = startProgram('wirefilter', ['-v', `${hub}:tap://${far}`, '-d', `${ms}`])
    // A bridge notices the carrier of a port up to a second late, and would drop packets until then.
    const isForwarding = (tap: string): boolean =>
      run(`ip -details link show ${tap}`).includes('state forwarding')
    await wire.untilReady(async () => [near, far].every(isForwarding))
    run(`ip link set peer-${host} master ${bridge}`)
  }

  /** The traffic of the host's peer link. Packets that the link's own limit has dropped do not count. */
  counters(host: string): InterfaceCounters {
    const line = new RegExp(`peer-${host}: *(.*)`).exec(readFileSync('/proc/net/dev', 'utf8'))
    const fields = line?.[1]?.split(/ +/) ?? []
    const read = (at: number): Traffic => ({
      bytes: Number(fields[at]),
      packets: Number(fields[at + 1]),
    })
    // This is the bridge's end of the link, which receives what the host sends.
    return { sent: read(0), received: read(8) }
  }

  /** The local port of the connection from `host` to `peer` and `port` that has sent the most. */
  busiestLocalPort(host: string, peer: string, port: number): number {
    const sockets = run(`ss --net ${host} -tinO dst ${this.address(peer, 'peer')}:${port}`)
    const [busiest] = [...sockets.matchAll(/:(\d+) .* bytes_sent:(\d+)/g)]
      .map(([, localPort, bytes]) => ({ localPort: Number(localPort), bytes: Number(bytes) }))
      .sort((a, b) => b.bytes - a.bytes)
    if (busiest === undefined) throw new Error(`${host} has no connection to ${peer}:${port}`)
    return busiest.localPort
  }

  private addHost(host: string): void {
    const links = subnets.map(
      subnet =>
        `link add name ${subnet}-${host} up master ${subnet}-bridge type veth peer name ${subnet}0 netns ${host}`,
    )
    run('ip -batch -', [`netns add ${host}`, ...links])
    const settings = subnets.flatMap(subnet =>
      configureInterface(`${subnet}0`, subnet, this.address(host, subnet)),
    )
    run(`ip -netns ${host} -batch -`, ['link set lo up', ...settings])
  }
}

/** Commands for `ip -batch`. */
function configureInterface(device: string, subnet: Subnet, address: string): readonly string[] {
  return [
    // With segmentation offload, filters and queues would see packets of up to 64 KiB.
    `link set ${device} up gso_max_segs 1`,
    `address add ${address}/24 dev ${device} noprefixroute`,
    `route add ${prefixes[subnet]}.0/24 dev ${device} congctl cubic`,
  ]
}

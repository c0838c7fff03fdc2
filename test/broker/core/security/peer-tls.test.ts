// Mutual TLS between nodes: in addition to the shared secret, each side presents a certificate for its node name signed
// by the cluster's CA.

import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { afterEach, describe, expect, it } from 'vitest'
import type { PeerNet } from '../../../../broker/cluster/rpc/peer-net.ts'
import { silentLogger } from '../../../../broker/core/host/logger.ts'
import { Certificate } from '../../../../broker/core/security/certificate.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { freePort } from '../../../harness/free-port.ts'
import { TestCa, writeCertificate } from '../../../support/broker/core/security/certificates.ts'
import { suiteDirectory } from '../../../support/test-directory.ts'
import { openNode, proxyTo } from '../../cluster/nodes.ts'

const ca = new TestCa('cluster')
const directory = suiteDirectory()
const open: { close(): unknown }[] = []
const timeoutMs = 5000

afterEach(async () => {
  for (const each of open.splice(0).reverse()) await each.close()
})

function filesOf(name: string, issuer: TestCa = ca, file = name) {
  const { certFile, keyFile } = writeCertificate(directory, file, issuer.issue({ names: [name] }))
  const { certFile: caFile } = writeCertificate(directory, 'ca', { cert: ca.cert, key: '' })
  return { certFile, keyFile, caFile }
}

function certificateOf(name: string, issuer: TestCa = ca, file = name): Certificate {
  const files = { certSetting: 'peerTlsCertFile', ...filesOf(name, issuer, file) }
  const certificate = Certificate.open('nodes', files, 60_000, silentLogger)
  open.push(certificate)
  return certificate
}

async function node(self: string, certificate: Certificate): Promise<PeerNet> {
  const net = await openNode(self, { certificate })
  net.handle('test.echo', async (_from, request) => request)
  open.push(net)
  return net
}

const urlOf = ({ port }: PeerNet): string => `wss://127.0.0.1:${port}`
const call = (from: PeerNet, to: string): Promise<unknown> =>
  from.call(to, 'test.echo', { hello: 1 }, { timeoutMs })

describe('nodes with certificates', () => {
  it('communicate before and after certificate rotation', async () => {
    const [a, b] = [await node('n1', certificateOf('n1')), await node('n2', certificateOf('n2'))]
    a.addPeer('n2', urlOf(b))
    b.addPeer('n1', urlOf(a))
    expect([await call(a, 'n2'), await call(b, 'n1')]).toEqual([{ hello: 1 }, { hello: 1 }])
    filesOf('n1')
    filesOf('n2')
    for (const each of open) if (each instanceof Certificate) each.reload()
    expect(await call(a, 'n2')).toEqual({ hello: 1 })
    const c = await node('n3', certificateOf('n3'))
    a.addPeer('n3', urlOf(c))
    c.addPeer('n1', urlOf(a))
    expect([await call(a, 'n3'), await call(c, 'n1')]).toEqual([{ hello: 1 }, { hello: 1 }])
  })

  const untrustedPeers: readonly (readonly [string, () => Certificate])[] = [
    ['of another authority', () => certificateOf('n2', new TestCa('another'), 'foreign')],
    ['with the name of another node', () => certificateOf('n9', ca, 'wrong-name')],
  ]
  it.each(untrustedPeers)(
    'reject a peer with a certificate %s, in either direction',
    async (_name, make) => {
      const [a, b] = [await node('n1', certificateOf('n1')), await node('n2', make())]
      a.addPeer('n2', urlOf(b))
      b.addPeer('n1', urlOf(a))
      await expect(call(a, 'n2')).rejects.toMatchObject({ code: 'UNREACHABLE' })
      await expect(call(b, 'n1')).rejects.toMatchObject({ code: 'UNREACHABLE' })
      expect(a.peers().some(({ connected }) => connected)).toBe(false)
    },
  )

  it('distinguish a node with an expired certificate from one that is down', async () => {
    const logged: string[] = []
    const log = (fields: object): void => {
      logged.push(JSON.stringify(fields))
    }
    const expired = ca.issue({ names: ['n2'], notAfter: new Date(Date.now() - 1000) })
    const files = { ...writeCertificate(directory, 'old', expired), caFile: filesOf('n1').caFile }
    const named = { certSetting: 'peerTlsCertFile', name: 'n2', ...files }
    const logger = { info: log, warn: log, error: log }
    const certificate = Certificate.open('nodes', named, 60_000, logger)
    open.push(certificate)
    expect(logged).toEqual([
      expect.stringMatching(/peerTlsCertFile: \S+old\.crt contains .* expired/),
    ])
    const a = await node('n1', certificateOf('n1'))
    const b = await openNode('n2', { certificate, logger })
    open.push(b)
    a.addPeer('n2', urlOf(b))
    a.addPeer('n3', `wss://127.0.0.1:${await freePort()}`)
    for (const other of ['n2', 'n3'])
      await expect(call(a, other)).rejects.toMatchObject({ code: 'UNREACHABLE' })
    expect([...a.rejections().keys()]).toEqual(['n2'])
    expect(a.rejections().get('n2')).toMatchObject({
      message: expect.stringContaining('expired'),
      hint: expect.stringContaining('replace the certificate of node n2'),
    })
    // Its own log also names the file and the peer that disconnected.
    await expect.poll(() => logged.at(-1)).toMatch(/"address":"127\.0\.0\.1".*old\.crt/)
  })

  it('do not blame a certificate for a handshake that the network interrupts', async () => {
    const logged: object[] = []
    const logger = { ...silentLogger, warn: (fields: object) => logged.push(fields) }
    const a = await node('n1', certificateOf('n1'))
    const b = await openNode('n2', { certificate: certificateOf('n2'), logger })
    const proxy = await proxyTo(b)
    open.push(b, proxy)
    proxy.chunkBytesMax = 100
    a.addPeer('n2', `wss://127.0.0.1:${proxy.port}`)
    await expect(call(a, 'n2')).rejects.toThrow('the TLS handshake failed')
    expect(a.rejections().size).toBe(0)
    await expect.poll(() => logged[0]).toMatchObject({ code: 'CONNECTION_CLOSED' })
  })

  it("report at startup that a certificate has another node's name", () => {
    const logged: object[] = []
    const logger = { ...silentLogger, error: (fields: object) => logged.push(fields) }
    const files = { certSetting: 'peerTlsCertFile', name: 'n1', ...filesOf('n2') }
    open.push(Certificate.open('nodes', files, 60_000, logger))
    expect(logged).toEqual([
      expect.objectContaining({
        error: expect.stringMatching(/n2\.crt .* does not match this node's name n1/),
      }),
    ])
  })

  it('accept nothing from a peer without a certificate', async () => {
    const a = await node('n1', certificateOf('n1'))
    let heard = ''
    const socket = connectTls({
      port: a.port,
      host: '127.0.0.1',
      ca: ca.cert,
      servername: 'n1',
    })
    socket.on('data', (bytes: Buffer) => {
      heard += bytes.toString()
    })
    socket.on('secureConnect', () => socket.write('GET / HTTP/1.1\r\nhost: n1\r\n\r\n'))
    socket.on('error', () => {})
    await new Promise(resolve => socket.on('close', resolve))
    expect(heard).toBe('')
  })
})

describe('a cluster with certificates', () => {
  it('serves clients, and rejects peer addresses that are not wss://', async () => {
    const names = ['n1', 'n2', 'n3']
    const peers = await Promise.all(
      names.map(async name => `${name}=wss://127.0.0.1:${await freePort()}`),
    )
    const brokers = await Promise.all(
      names.map(name => {
        const { certFile, keyFile, caFile } = filesOf(name)
        return startBroker({
          node: name,
          peers,
          clusterSecret: 'a secret that the tests share',
          data: join(directory, `data-${name}`),
          port: 0,
          peerTlsCertFile: certFile,
          peerTlsKeyFile: keyFile,
          peerTlsCaFile: caFile,
        })
      }),
    )
    open.push(...brokers)
    const client = await connect(brokers.map(({ url }) => url))
    const producer = client.producer()
    for (let i = 0; i < 20; i++) await producer.send('t', { value: `${i}` })
    const { nodes } = await client.admin().describeCluster()
    expect(nodes.filter(({ up }) => up)).toHaveLength(3)
    await expect(client.admin().addNode('n4', 'ws://127.0.0.1:1')).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    })
    await client.close()
  })

  it('fails to start if some addresses are not wss:// or certificates are missing', async () => {
    const { certFile, keyFile, caFile } = filesOf('n1')
    const common = {
      node: 'n1',
      clusterSecret: 'a secret that the tests share',
      data: join(directory, 'x'),
    }
    const tls = { peerTlsCertFile: certFile, peerTlsKeyFile: keyFile, peerTlsCaFile: caFile }
    const plain = ['n1=ws://127.0.0.1:1']
    const secure = ['n1=wss://127.0.0.1:1']
    for (const options of [
      { ...common, peers: plain, ...tls },
      { ...common, peers: secure },
      { ...common, peers: secure, ...tls, peerTlsCaFile: '' },
    ])
      await expect(startBroker(options)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
  })
})

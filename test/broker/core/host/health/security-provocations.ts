// Provokes the findings about tokens and certificates.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { nodeNames } from '../../../../support/broker/cluster/three-nodes.ts'
import { TestCa, writeCertificate } from '../../../../support/broker/core/security/certificates.ts'
import { until } from '../../../../support/until.ts'
import { overHttp, type Provocation, type Provocations } from './provocation.ts'
import { firstNode, prepareNodes } from './real-brokers.ts'

const dayMs = 86_400_000
const ca = new TestCa()

export const securityProvocations = {
  ADMIN_TOKEN_MISMATCH: overHttp(async () => {
    const nodes = await prepareNodes()
    await nodes.startAll(node => ({
      authentication: 'required',
      adminTokenFile: join(nodes.root, `${node}.token`),
    }))
    return { ...firstNode(nodes), token: readFileSync(join(nodes.root, 'n1.token'), 'utf8').trim() }
  }),

  CERTIFICATE_RENEWAL_DUE: afterReload(root => expireIn(root, 5 * dayMs)),

  CERTIFICATE_EXPIRING: afterReload(root => expireIn(root, dayMs)),

  CERTIFICATE_INVALID: afterReload(root => writeFileSync(join(root, 'n1.crt'), 'not PEM')),

  PEER_TLS_FAILING: afterReload(root => {
    const unknownToPeers = new TestCa('new')
    writeFileSync(join(root, 'n1.ca'), ca.cert + unknownToPeers.cert)
    writeCertificate(root, 'n1', unknownToPeers.issue({ names: ['n1'] }))
  }),
} satisfies Provocations

function expireIn(root: string, ms: number): void {
  const validity = {
    notBefore: new Date(Date.now() - 90 * dayMs),
    notAfter: new Date(Date.now() + ms),
  }
  writeCertificate(root, 'n1', ca.issue({ names: ['n1'], ...validity }))
}

/** Starts a cluster with TLS between its nodes, and then changes the files of n1. */
function afterReload(change: (root: string) => void): Provocation {
  return overHttp(async () => {
    const nodes = await prepareNodes()
    const peers = nodes.peersOf(...nodeNames).map(peer => peer.replace('ws:', 'wss:'))
    await nodes.startAll(node => {
      const { certFile, keyFile } = writeCertificate(nodes.root, node, ca.issue({ names: [node] }))
      const peerTlsCaFile = join(nodes.root, `${node}.ca`)
      writeFileSync(peerTlsCaFile, ca.cert, { mode: 0o644 })
      return {
        peers,
        peerTlsCaFile,
        peerTlsCertFile: certFile,
        peerTlsKeyFile: keyFile,
        tlsReloadIntervalMs: 200,
      }
    })
    await until(() => firstNode(nodes).broker.health().findings.length === 0)
    change(nodes.root)
    return firstNode(nodes)
  })
}

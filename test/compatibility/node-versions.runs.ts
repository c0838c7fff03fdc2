// Repeats the tests of what differs between versions of Node, on each supported one but the running one: codecs,
// sockets, TLS and startup. `.ci/setup` installs them.

import type { Run } from '../ci/target.ts'

const majors = [20, 22, 24, 26].filter(major => major !== Number.parseInt(process.versions.node))
const paths = [
  'test/wire/',
  'test/loglets/ports/node-disk-space',
  'test/client/connection/',
  'test/broker/core/security/certificate-chain',
  'test/broker/core/security/peer-tls',
  'test/broker/gateway/reader-codecs',
  'test/broker/start/start-broker',
  'test/broker/cli/loads',
]

export const runs: readonly Run[] = majors.map(node => ({
  name: `Node ${node}`,
  areas: [
    'wire',
    'loglets/ports',
    'client/connection',
    'broker/core/security',
    'broker/start',
    'scripts',
    'package.json',
  ],
  load: 'light',
  action: { kind: 'vitest', node, paths },
}))

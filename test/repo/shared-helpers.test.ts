// Tests share one TCP proxy and one way to create temporary directories. Extend those instead of writing another.

import { expect, it } from 'vitest'
import { codeOf, sourceFiles } from './sources.ts'

const files = sourceFiles('test').filter(file => file !== 'test/repo/shared-helpers.test.ts')

/** Besides the proxy, these both accept and open TCP connections. */
const serversWithClients = {
  'test/broker/gateway/length-prefixed-socket.test.ts': 'it connects to its own server',
  'test/broker/cli/import/kafka/service-proxy.ts':
    'it terminates TLS and SASL, and rewrites Kafka responses',
  'test/support/tcp-proxy.test.ts': "it is the proxy's client and target",
  'test/wire/transport/socket.test.ts': 'it connects to its own servers',
}

function acceptsAndConnects(code: string): boolean {
  const imports = code.match(/^import [^']* from 'node:(?:net|tls)'/gm)?.join() ?? ''
  // A default or namespace import has both.
  if (/import (?!type |\{)/.test(imports)) return true
  const accepts =
    /\bcreateServer\b/.test(imports) || (imports !== '' && /\bnew Server\(/.test(code))
  const connects =
    /\b(?:connect|createConnection)\b/.test(imports) || /\b(?:new Socket|openFrames)\(/.test(code)
  return accepts && connects
}

it('only temp-directory.ts calls mkdtemp, outside the harness', () => {
  const callers = files.filter(
    file => !file.startsWith('test/harness/') && /\bmkdtemp/.test(codeOf(file)),
  )
  expect(callers).toEqual(['test/support/temp-directory.ts'])
})

it('only tcp-proxy.ts forwards TCP connections', () => {
  expect(files.filter(file => acceptsAndConnects(codeOf(file)))).toEqual(
    [...Object.keys(serversWithClients), 'test/support/tcp-proxy.ts'].sort(),
  )
})

it.each([
  "import { createServer, connect as dial } from 'node:net'",
  "import { createConnection } from 'node:net'\nimport {\n  createServer,\n} from 'node:tls'",
  "import net from 'node:net'",
])('detects %j', code => {
  expect(acceptsAndConnects(code)).toBe(true)
})

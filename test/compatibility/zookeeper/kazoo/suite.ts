// kazoo's own tests of a server, which are part of its package. They share one server.

import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { externalSuite } from '../suite.ts'

const modules = [
  'barrier',
  'cache',
  'client',
  'connection',
  'counter',
  'election',
  'interrupt',
  'lease',
  'lock',
  'partitioner',
  'party',
  'queue',
  'watchers',
]

export const kazoo = externalSuite(
  ({ tools }, names) => [
    join(tools, 'venv/bin/python'),
    ...'-B -m pytest -p external_server -p no:cacheprovider -q --capture=sys --tb=short'.split(' '),
    '--assert=plain',
    ...(names?.map(name => `--test=${name}`) ?? ['--collect-only']),
    '--pyargs',
    ...modules.map(name => `kazoo.tests.test_${name}`),
  ],
  {
    PYTHONPATH: fileURLToPath(
      new URL('../../../../../test/compatibility/zookeeper/kazoo', import.meta.url),
    ),
    PYTEST_DISABLE_PLUGIN_AUTOLOAD: '1',
    // Makes the tests ask the server for its version.
    ZOOKEEPER_VERSION: '',
  },
)

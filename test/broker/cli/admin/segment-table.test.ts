import { expect, it } from 'vitest'
import { formatSegments } from '../../../../broker/cli/admin/segment-table.ts'
import type { LogSegment, Lsn } from '../../../../client/index.ts'

const segment = (index: number, spec: string, isOpen = false): LogSegment => ({
  index,
  id: `s${index}`,
  start: (index * 10) as unknown as Lsn,
  end: isOpen ? null : ((index * 10 + 10) as unknown as Lsn),
  spec,
  state: isOpen ? 'open' : 'sealed',
  volatile: false,
  bytes: 1024 ** 3,
})

it('shows one row per segment if there are few', () => {
  const striped = { ...segment(1, 'striped:auto:file'), stripes: 2, directories: ['/a', '/b'] }
  const native = { ...segment(2, 'native', true), stripes: 1, nodes: ['n1', 'n2', 'n3'] }
  // The first is from an older broker.
  expect(formatSegments([segment(0, 'file'), striped, native])).toBe(
    'SEGMENT  RANGE       SPEC               STATE   SIZE     STRIPES  LOCATION\n' +
      '      0  0..10       file               sealed  1.0 GiB        -  -\n' +
      '      1  10..20      striped:auto:file  sealed  1.0 GiB        2  /a,/b\n' +
      '      2  20..(tail)  native             open    1.0 GiB        1  n1,n2,n3\n',
  )
})

it('collapses similar neighbors if there are many', () => {
  const old = Array.from({ length: 500 }, (_, i) => segment(i, 's3://archive/log'))
  const on = (index: number, directories: string[], isOpen = false): LogSegment => ({
    ...segment(index, 'striped:auto:file', isOpen),
    stripes: directories.length,
    directories,
  })
  const kept = [
    on(500, ['/b']),
    on(501, ['/a']),
    on(502, ['/a', '/b']),
    on(503, ['/a', '/b'], true),
  ]
  expect(formatSegments([...old, ...kept])).toBe(
    'SEGMENT  RANGE         SPEC               STATE   SIZE       STRIPES  LOCATION\n' +
      '  0-499  0..5000       s3://archive/log   sealed  500.0 GiB        -  -\n' +
      '500-501  5000..5020    striped:auto:file  sealed  2.0 GiB          1  /a,/b\n' +
      '    502  5020..5030    striped:auto:file  sealed  1.0 GiB          2  /a,/b\n' +
      '    503  5030..(tail)  striped:auto:file  open    1.0 GiB          2  /a,/b\n',
  )
})

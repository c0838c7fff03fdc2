// Counts this process's heap by owner: the last class field or closure variable on the shortest path from a GC root.
// It uses a heap snapshot, which also shows private fields and closures. Compiled code is left out.

import { Session } from 'node:inspector/promises'
import { json } from 'node:stream/consumers'
import { isMap, isSet } from 'node:util/types'
import { getHeapSnapshot } from 'node:v8'
import { Counts, toPattern } from './counts.ts'

/** V8's format: flat arrays with `node_fields` for each node and `edge_fields` for each edge, in node order. */
interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: Record<'node_fields' | 'edge_fields', string[]> &
      Record<'node_types' | 'edge_types', [string[]]>
  }
  readonly nodes: readonly number[]
  readonly edges: readonly number[]
  readonly strings: readonly string[]
}

interface HeapEdge {
  readonly type: string
  readonly name: string
  readonly to: number
}

/** A snapshot omits numbers, so it lacks the sizes of collections. This list links them to its nodes. */
class CollectionList extends Array<{ readonly size?: number; readonly length?: number }> {}

const containers = new Set(['Object', 'Array', 'Map', 'Set', 'Promise'])
const ignoredTypes = new Set(['code', 'object shape', 'number'])

/** Leaves out what is reachable only through the `excluded` owners. */
export async function countHeap(excluded: ReadonlySet<string>): Promise<Counts> {
  const collections = await listCollections()
  const lengths = Uint32Array.from(collections, each => each.size ?? each.length ?? 0)
  const stream = getHeapSnapshot()
  collections.length = 0
  const graph = new HeapGraph((await json(stream)) as HeapSnapshot)
  const owners = new Map<number, string>([[0, 'root']])
  const parents = new Map<number, number>()
  const entries = new Map<number, number>()
  const counts = new Counts()
  for (const [node, owner] of owners) {
    const [type, name] = [graph.type(node), graph.name(node)]
    const isInstance = type === 'object' && !containers.has(name)
    for (const edge of graph.edges(node)) {
      if (isInstance && name === CollectionList.name) {
        if (edge.type === 'element') entries.set(edge.to, lengths[Number(edge.name)] ?? 0)
        continue
      }
      if (edge.type === 'weak' || owners.has(edge.to) || ignoredTypes.has(graph.type(edge.to)))
        continue
      let next = owner
      if (edge.type === 'context') next = `variable ${edge.name}`
      else if (edge.type === 'property' && isInstance) next = `${name}.${toPattern(edge.name)}`
      if (excluded.has(next)) continue
      owners.set(edge.to, next)
      parents.set(edge.to, node)
    }
  }
  if (entries.size === 0) throw new Error('the heap snapshot lacks the list of collections')
  for (const [node, owner] of owners) {
    // These are V8's own tables.
    if (owner === 'root') continue
    counts.add(`heap ${owner}`, 1 + (entries.get(node) ?? 0))
    counts.add(`heap ${owner} bytes`, graph.field(node, 'self_size'))
  }
  for (const [owner, node] of new Map(Array.from(owners, ([each, name]) => [name, each]))) {
    const path = new Set<string | undefined>()
    for (let at = parents.get(node); at !== undefined; at = parents.get(at))
      path.add(owners.get(at))
    counts.details.set(`heap ${owner}`, `retained by ${[...path].slice(0, 8).join(' < ')}`)
  }
  return counts
}

async function listCollections(): Promise<CollectionList> {
  const collections = new CollectionList()
  const session = new Session()
  session.connect()
  Reflect.set(globalThis, 'onHeapObjects', (all: readonly object[]) => {
    for (const each of all) {
      if (each !== collections && (isMap(each) || isSet(each) || Array.isArray(each)))
        collections.push(each)
    }
  })
  const { result } = await session.post('Runtime.evaluate', { expression: 'Object.prototype' })
  const { objects } = await session.post('Runtime.queryObjects', {
    prototypeObjectId: result.objectId as string,
  })
  await session.post('Runtime.callFunctionOn', {
    objectId: objects.objectId,
    functionDeclaration: 'function () { onHeapObjects(this) }',
  })
  Reflect.deleteProperty(globalThis, 'onHeapObjects')
  session.disconnect()
  return collections
}

/** Nodes are identified by their index. */
class HeapGraph {
  private readonly data: HeapSnapshot
  private readonly meta: HeapSnapshot['snapshot']['meta']
  private readonly firstEdges = [0]

  constructor(data: HeapSnapshot) {
    this.data = data
    this.meta = data.snapshot.meta
    for (let node = 0, sum = 0; node < data.nodes.length / this.meta.node_fields.length; node++) {
      sum += this.field(node, 'edge_count')
      this.firstEdges.push(sum)
    }
  }

  field(node: number, name: string): number {
    const fields = this.meta.node_fields
    return this.data.nodes[node * fields.length + fields.indexOf(name)] as number
  }

  type(node: number): string {
    return this.meta.node_types[0][this.field(node, 'type')] as string
  }

  name(node: number): string {
    return this.data.strings[this.field(node, 'name')] as string
  }

  *edges(node: number): Iterable<HeapEdge> {
    const { data, firstEdges, meta } = this
    const width = meta.edge_fields.length
    for (let at = firstEdges[node] as number; at < (firstEdges[node + 1] as number); at++) {
      const [typeIndex = 0, nameOrIndex = 0, offset = 0] = data.edges.slice(
        at * width,
        (at + 1) * width,
      )
      const type = meta.edge_types[0][typeIndex] as string
      const name = type === 'element' || type === 'hidden' ? nameOrIndex : data.strings[nameOrIndex]
      yield { type, name: String(name), to: offset / meta.node_fields.length }
    }
  }
}

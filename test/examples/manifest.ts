// Extracts the arguments, variables and probes from examples/kubernetes. This is not a general YAML parser.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootDirectory } from '../repo/sources.ts'

export type Manifest = 'logloom.yaml' | 'logloom-s3.yaml'

const read = (manifest: Manifest): string =>
  readFileSync(join(rootDirectory, 'examples/kubernetes', manifest), 'utf8')

/** The arguments of the container, `start` first. */
export function manifestArguments(manifest: Manifest): readonly string[] {
  const [, block = ''] = /^ +args:\n((?: +(?:- |--|logloom-|#).*\n)+)/m.exec(read(manifest)) ?? []
  // `>-` joins the lines that follow with spaces.
  return block
    .replace(/^ +#.*\n/gm, '')
    .split(/^ +- /m)
    .slice(1)
    .map(each =>
      each
        .replace(/^>-\n/, '')
        .replace(/\s*\n\s*/g, ' ')
        .trim(),
    )
}

/** The container's variables. `fields` are the pod's values for the downward API, by path. */
export function manifestEnv(
  manifest: Manifest,
  fields: Readonly<Record<string, string>>,
): Readonly<Record<string, string>> {
  const pattern = /- name: (\w+)\n +(?:value: '?([^'\n]+)|valueFrom: .*fieldPath: (\S+))/g
  return Object.fromEntries(
    [...read(manifest).matchAll(pattern)].map(([, name = '', value, path = '']) => {
      const found = value ?? fields[path]
      if (found === undefined) throw new Error(`the pod has no field ${path}`)
      return [name, found]
    }),
  )
}

/** The HTTP path of each probe. */
export function manifestProbes(manifest: Manifest): ReadonlyMap<string, string> {
  const probes = read(manifest).matchAll(
    /^ +(\w+Probe):\n +httpGet: \{ path: ([^,]+), port: client/gm,
  )
  return new Map([...probes].map(([, probe = '', path = '']) => [probe, path]))
}

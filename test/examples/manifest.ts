// Reads the pod of a manifest in examples/kubernetes, with the fields that the tests use.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseAllDocuments } from 'yaml'
import { rootDirectory } from '../repo/sources.ts'

export type Manifest = 'logloom.yaml' | 'logloom-s3.yaml'

export const probeNames = ['startupProbe', 'readinessProbe', 'livenessProbe'] as const

type Probes = Record<(typeof probeNames)[number], { readonly httpGet: { readonly path: string } }>

interface Container extends Probes {
  readonly args: readonly string[]
  readonly env: readonly {
    readonly name: string
    readonly value?: string
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } }
  }[]
  readonly securityContext: { readonly readOnlyRootFilesystem: boolean }
  readonly volumeMounts: readonly {
    readonly name: string
    readonly mountPath: string
    readonly readOnly?: boolean
  }[]
}

export interface PodSpec {
  readonly securityContext: Readonly<Record<'runAsUser' | 'runAsGroup' | 'fsGroup', number>>
  readonly containers: readonly [Container]
  readonly volumes: readonly {
    readonly name: string
    readonly secret?: { readonly secretName: string; readonly defaultMode: number }
  }[]
}

export function podSpecOf(manifest: Manifest): PodSpec {
  const text = readFileSync(join(rootDirectory, 'examples/kubernetes', manifest), 'utf8')
  // Kubernetes reads YAML 1.1, in which 0400 is octal.
  const [spec] = parseAllDocuments(text, { version: '1.1' }).flatMap(document => {
    if (document.errors.length > 0) throw new AggregateError(document.errors, manifest)
    return (
      (document.toJS() as { spec?: { template?: { spec: PodSpec } } }).spec?.template?.spec ?? []
    )
  })
  if (spec === undefined) throw new Error(`${manifest} has no pod template`)
  return spec
}

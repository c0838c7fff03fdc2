// Runs the container of a manifest as a kubelet would: with its user, its variables, its volumes and its read-only root.
// Only the network differs, which is this machine's loopback.

import { chmodSync, chownSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  type CommandResult,
  type RunningCommand,
  startCommand,
} from '../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { inContainer } from './container.ts'
import type { PodSpec } from './manifest.ts'

export type Secrets = Readonly<Record<string, Readonly<Record<string, string>>>>

export interface PodOptions {
  /** For the downward API, by path. */
  readonly fields: Readonly<Record<string, string>>
  /** The files of each Secret. */
  readonly secrets: Secrets
  /** Replaces an argument's addresses with local ones. */
  readonly localize: (argument: string) => string
  /** What the platform adds. */
  readonly env?: Readonly<Record<string, string>>
}

export class Pod {
  /** The container's arguments, with its variables expanded. */
  readonly args: readonly string[]
  readonly #spec: PodSpec
  readonly #options: readonly string[]

  constructor(spec: PodSpec, { fields, secrets, localize, env: added }: PodOptions) {
    const [container] = spec.containers
    const env = new Map(Object.entries(added ?? {}))
    for (const { name, value, valueFrom } of container.env) {
      const found = value ?? fields[valueFrom?.fieldRef.fieldPath ?? '']
      if (found === undefined) throw new Error(`the pod has no field for ${name}`)
      env.set(name, found)
    }
    this.args = container.args.map(each =>
      localize(each.replace(/\$\((\w+)\)/g, (text, name: string) => env.get(name) ?? text)),
    )
    const mounts = container.volumeMounts.flatMap(({ name, mountPath, readOnly }) => {
      const { secret } = spec.volumes.find(each => each.name === name) ?? {}
      const directory = createVolume(spec.securityContext.fsGroup)
      if (secret) writeSecret(directory, secrets[secret.secretName] ?? {}, secret.defaultMode)
      return ['--dir', mountPath, readOnly ? '--ro-bind' : '--bind', directory, mountPath]
    })
    this.#spec = spec
    this.#options = [
      // The image has this directory, and no user with the pod's id.
      ['--perms', '1777', '--dir', '/tmp', '--setenv', 'HOME', '/'],
      ['--dir', '/etc', '--ro-bind', '/etc/hosts', '/etc/hosts', '--ro-bind', '/sys', '/sys'],
      mounts,
      ...[...env].flatMap(pair => ['--setenv', ...pair]),
      ...(container.securityContext.readOnlyRootFilesystem ? ['--remount-ro', '/'] : []),
    ].flat()
  }

  /** Runs a command as PID 1 of a new container, with the pod's volumes. Killing its process kills the container. */
  start(command: readonly string[], input = ''): RunningCommand {
    const { runAsUser, runAsGroup, fsGroup } = this.#spec.securityContext
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`]
    const setpriv = ['setpriv', ...user, '--bounding-set=-all']
    const container = inContainer(this.#options, [...setpriv, ...command])
    // bubblewrap may not signal another user's process, so the end of a namespace around it does that.
    return startCommand(['unshare', '--pid', '--mount-proc', '--kill-child', ...container], {
      input,
    })
  }

  run(command: readonly string[], input = ''): Promise<CommandResult> {
    return this.start(command, input).exited
  }
}

/** The kubelet gives a volume to `fsGroup`, and makes new files inherit that group. */
function createVolume(fsGroup: number): string {
  const directory = temporaryDirectory()
  chownSync(directory, 0, fsGroup)
  chmodSync(directory, 0o2775)
  return directory
}

/** As the kubelet does: the files are links into `..data`, belong to root, and are readable by `fsGroup`. */
function writeSecret(directory: string, files: Secrets[string], mode: number): void {
  mkdirSync(join(directory, '..data'))
  for (const [name, content] of Object.entries(files)) {
    writeFileSync(join(directory, '..data', name), content, { mode: mode | 0o440 })
    symlinkSync(join('..data', name), join(directory, name))
  }
}

// File loglets on a simulated disk, in simulated time.

import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import type { SimDisk } from '../../simulation/sim-disk.ts'
import { type Process, World } from '../../simulation/world.ts'

export const id = '000001-abcdef'

/** The file loglets of a process. `boot` identifies the machine's boot. */
export function registryOf(
  disk: SimDisk,
  process: Process,
  boot: string | undefined,
): LogletRegistry {
  return new LogletRegistry([
    new FileLogletProvider({
      disk: process.disk(disk, () => 1),
      root: 'loglets',
      clock: process,
      boot,
    }),
  ])
}

/** Runs `main` for at most a simulated minute. */
export async function inWorld(seed: number, main: (world: World) => Promise<void>): Promise<void> {
  const world = new World(seed)
  await world.run(() => main(world), 60_000)
}

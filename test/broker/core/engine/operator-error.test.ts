import { expect, it } from 'vitest'
import { operatorError } from '../../../../broker/core/engine/log-operations.ts'
import { DiskError } from '../../../simulation/sim-disk.ts'

it.each(['ENOSPC', 'EIO'])(
  '%s during a log operation is a storage error, not an internal one',
  code => {
    expect(operatorError(new DiskError(code, 'a checkpoint'))).toMatchObject({
      code: 'STORAGE_FULL',
    })
  },
)

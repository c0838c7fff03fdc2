// A CA, and a certificate for each host of a lab.

import { readFileSync } from 'node:fs'
import { hostName, type LabNetwork, subnets } from './lab-network.ts'
import { run } from './sandbox.ts'

/** Writes `ca.crt`, `HOST.crt` and `HOST.key` to the working directory, and returns the CA's certificate. */
export function issueCertificates(network: LabNetwork): string {
  issue('ca', '-days 3650')
  for (const host of network.hosts) {
    const names = subnets.map(
      subnet => `DNS:${hostName(host, subnet)},IP:${network.address(host, subnet)}`,
    )
    const extensions = `-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:${host},${names.join()}`
    issue(host, `-days 365 -CA ca.crt -CAkey ca.key ${extensions}`)
  }
  return readFileSync('ca.crt', 'utf8')
}

function issue(name: string, options: string): void {
  run(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=${name}
    -keyout ${name}.key -out ${name}.crt ${options}`)
}

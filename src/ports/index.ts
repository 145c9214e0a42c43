// How do a command's servers get here?
//
// A command that listens on localhost at its executor is reached at the same port of localhost at
// its origin, unless it is a check or build that meshwork has sent away. The other way round, a
// server at the origin that the command names is reached from the executor.
//
// The executor finds out on which ports a job's processes listen (`job-listeners.ts`), and which its
// containers publish (`published-ports.ts`). It admits connections only to those
// (`executor-ports.ts`). The origin asks
// for that list, and opens the ports on its own machine (`origin-ports.ts`). Each TCP connection is
// a `Tunnel`: two streams over the link between the nodes. It keeps its last bytes, so that it
// outlives a lost link. `users-servers.ts` tells a server of the user's from a port that a test has
// opened for itself, which does not lead back.
//
// `taken-ports.ts` and `late-servers.ts` tell a user why a command could not open a port, or found
// no server at one. Begin with `port-service.ts`. docs/ports.md has the user's view.

export type { ExecutorPorts } from './executor-ports.ts';
export { LateServers } from './late-servers.ts';
export type { OriginPorts } from './origin-ports.ts';
export { PortService } from './port-service.ts';
export { TakenPorts } from './taken-ports.ts';
export type { KnownJob } from './users-servers.ts';

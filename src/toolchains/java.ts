// The tools of a JDK.
import { READS } from './forms/path-roles.ts';
import type { Toolchain } from './forms/toolchain.ts';

export const java: Toolchain = {
  programs: {
    java: {
      version: { args: ['-version'], pattern: /version "([^"]+)"/ },
      comparesMajorOnly: true,
      printsVersionFor: '--version -version',
      isAlwaysInPath: true,
    },
    javac: {
      version: { args: ['-version'], pattern: /javac (\S+)/ },
      comparesMajorOnly: true,
      isAlwaysInPath: true,
      paths: { ...READS, write: ['-d', '-s', '-h'] },
    },
    jar: { isUnlisted: true, comparesMajorOnly: true },
  },
  commands: {
    builds: ['javac', 'javadoc'],
    checks: [],
    light: ['java -version'],
    bound: [],
    live: [],
  },
  machineCode: null,
  dependencies: [],
  reads: [],
  variables: { ofPlatform: 'JAVA_HOME' },
  family: { name: 'java', programs: 'java javac', companions: 'jar', plugin: 'openjdk' },
};

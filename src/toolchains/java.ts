// The tools of a JDK.
import { READS } from './forms/path-roles.ts';
import type { Toolchain } from './forms/toolchain.ts';

/** The artifacts that Maven and Gradle fetch as clients of databases. */
export const JAVA_CLIENTS = {
  postgres: 'postgresql',
  mysql: 'mysql-connector-j mysql-connector-java mariadb-java-client',
  redis: 'jedis lettuce-core redisson spring-boot-starter-data-redis',
  mongo: 'mongodb-driver-sync spring-boot-starter-data-mongodb',
};

export const java: Toolchain = {
  programs: {
    java: {
      version: { args: ['-version'], pattern: /version "([^"]+)"/ },
      comparesMajorOnly: true,
      printsVersionFor: '--version',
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
    bound: ['jwebserver', 'jconsole'],
    live: [],
  },
  machineCode: null,
  dependencies: [],
  reads: [],
  variables: { settings: 'JAVA_* JDK_* CLASSPATH', ofPlatform: 'JAVA_HOME' },
  family: {
    name: 'java',
    title: 'Java',
    // asdf's versions begin with a vendor, which only the user can choose.
    installs: ['mise install java@'],
    programs: 'java javac',
    companions: 'jar',
    plugin: 'openjdk',
    pinFiles: '.java-version',
  },
};

import { of } from './forms/commands.ts';
import { valuesIn } from './forms/setting-values.ts';
import { nearest } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { OF_A_LOGIN, pairs, type UserSettings, withoutComments } from './forms/user-settings.ts';
import { JAVA_CLIENTS } from './java.ts';

/** `org.apache.maven.plugins:maven-deploy-plugin:3.1:deploy-file@here` is `deploy:deploy-file`. */
function mavenGoal(goal: string): string {
  const coordinates = goal.replace(/@.*/, '').split(':');
  if (coordinates.length <= 2) return coordinates.join(':');

  const [, artefact = ''] = coordinates;
  const plugin = artefact.replace(/^maven-(?=.*-plugin$)|(?:-maven)?-plugin$/g, '');
  return `${plugin}:${coordinates.at(-1) ?? ''}`;
}

const MAVEN_HARMLESS =
  /<(servers|mirrors|proxies|repositories|pluginRepositories|localRepository|id)>[^]*?(?:<\/\1>|$)/g;
const MAVEN_SETTINGS: UserSettings = {
  places: ['~/.m2/settings.xml'],
  form: (text) =>
    pairs(/<(?<key>[\w.-]+)>(?<value>[^<]*)<\/\1>/g)(
      withoutComments(text).replaceAll(MAVEN_HARMLESS, ''),
    ),
  counts: (key) => key !== 'interactiveMode' && !OF_A_LOGIN.test(key),
};

const MODULE = /<module>\s*([^<\s]+)/g;
const MAVEN_OUTPUT = /<(?:directory|outputDirectory|testOutputDirectory)>\s*([^<]+)/g;
/** Folders named in this element lie within an archive or an image. */
const MAVEN_ARCHIVE = /<assembly>[^]*?(?:<\/assembly>|$)/g;

export const maven: Toolchain = {
  programs: {
    mvn: {
      needs: 'java',
      isAlwaysInPath: true,
      valuedOptions: `-f -pl -P -s -gs -T -t -l -b -rf -D --file --projects --settings
        --threads --log-file --resume-from --color`,
      changesFolderBy: 'option or manifest',
      tasks: {
        are: 'all operands',
        listedAmong: 'builds',
        isBuildTool: true,
        plainName: mavenGoal,
      },
    },
  },
  usualLines: [{ files: 'pom.xml', lines: ['mvn test'], startedBy: { mvnw: './mvnw' } }],
  commands: {
    builds: ['mvn jib:buildTar'],
    checks: [],
    light: [],
    // Without a goal it runs the `defaultGoal` of its pom, which is often a server.
    bound: of(
      'mvn',
      `$, site-deploy, release:*, scm:*, nexus-staging:*, central-publishing:*
      dependency:go-offline, dependency:get, dependency:purge-local-repository, spring-boot:start
      spring-boot:stop, spring-boot:build-image*, jetty:*, tomcat*, quarkus:run, quarkus:test
      liberty:*, wildfly:*, payara-micro:*, cargo:*, mn:run, jib:*, docker:*, k8s:*, oc:*
      appengine:*, azure-*, heroku:*, flyway:*, liquibase:*, sonar:*, coveralls:*, site:deploy
      site:run, javafx:run`,
    ),
    live: of('mvn', 'spring-boot:run, quarkus:dev'),
    other: ['mvn exec:*'],
  },
  // The line of each class goes on with its time, and is left out.
  testSummaries: [
    {
      of: 'mvn test, mvn verify',
      ran: /Tests run: (\d+),.{0,60} Skipped: \d+(?:, Flakes: \d+)?$/,
      counts: /Errors: \d+, Skipped: (\d+)(?:, Flakes: \d+)?$/,
      namesTests: /^-D(?:it\.)?test=/,
    },
  ],
  machineCode: null,
  dependencies: [],
  serverClients: {
    manifests: /^pom\.xml$/,
    dependenciesIn: (text) => valuesIn([/<artifactId>([^<]+)/g], withoutComments(text)),
    members: [MODULE],
    names: JAVA_CLIENTS,
  },
  reads: [
    {
      readBy: 'mvn',
      above: [
        nearest(
          '.mvn/maven.config .mvn/jvm.config .mvn/extensions.xml .mvn/wrapper/maven-wrapper.properties',
        ),
      ],
      manifests: {
        'pom.xml': {
          paths: [/<(?:module|relativePath|systemPath)>\s*([^<\s]+)/g],
          namesFiles: true,
        },
      },
      settings: [MAVEN_SETTINGS],
      store: 'maven',
      outputs: [
        {
          files: 'pom.xml',
          finds: (text) => valuesIn([MAVEN_OUTPUT], text.replaceAll(MAVEN_ARCHIVE, '')),
          leadsTo: [MODULE],
        },
      ],
    },
  ],
  variables: { settings: 'MAVEN_* M2_*' },
};

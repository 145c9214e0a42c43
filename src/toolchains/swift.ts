// Swift, with its package manager and CocoaPods.
import { of } from './forms/commands.ts';
import { type Toolchain, USUAL_SUBCOMMANDS } from './forms/toolchain.ts';

export const swift: Toolchain = {
  programs: {
    swift: {
      version: { args: ['--version'], pattern: /Swift version (\d+(?:\.\d+)+)/ },
      isAlwaysInPath: true,
    },
    swiftc: {},
  },
  usualLines: [{ files: 'Package.swift', lines: ['swift test'] }],
  commands: {
    builds: [...of('swift', 'build, test'), 'swiftc'],
    checks: [],
    light: ['swift --version'],
    bound: ['swift package-registry publish', 'swift package purge-cache', 'pod'],
    live: [],
  },
  editorCalls: {
    always: 'swiftformat stdin',
    withoutFile: { swiftformat: '--config --swiftversion --indent' },
  },
  testSummaries: [
    {
      of: 'swift test',
      ran: /(?:Executed|Test run with) (\d+) test/,
      // XCTest has a number, while Swift Testing only names what it skips.
      counts: [
        /Executed \d+ tests?, with (?:(\d+) tests? skipped)?/,
        /Test run with \d+ test| (skipped)(?:\.$|: ")(?<= (?:Test|Suite) .{1,300})/,
      ],
      namesTests: /^--filter\b/,
    },
  ],
  machineCode: {
    sources: 'swift',
    madeBy: { swift: USUAL_SUBCOMMANDS, swiftc: 'compiler' },
    buildState: 'XCBuildData/build.db',
  },
  dependencies: [
    {
      tool: 'pod',
      runtime: 'ruby',
      makes: ['Pods'],
      locks: ['Podfile.lock'],
      inputs: ['Podfile', 'Podfile.lock'],
      run: 'pod install',
      copy: 'works',
      installs: ['install'],
      isProduct: true,
    },
  ],
  reads: [],
  logins: { variablePrefixes: 'cocoapods' },
};

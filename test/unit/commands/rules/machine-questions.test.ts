import { describe, expect, it } from 'vitest';
import {
  mayAdviseHome,
  onlyAsksAboutMachine,
} from '../../../../src/commands/rules/machine-questions.ts';

const linesIn = (text: string): string[] =>
  text
    .trim()
    .split('\n')
    .map((line) => line.trim());

const QUESTIONS = linesIn(`
  uptime
  hostname
  hostname -I
  uname -a
  df -h
  df -h /
  df -h /var/lib/docker
  top -bn1 | head
  top -l 1 -n 5
  who
  ip a
  ifconfig
  hostnamectl
  xcodebuild -version
  swift --version
  pip --version
  free -m
  nproc
  sw_vers -productVersion
  ps aux | grep x
  ps aux | grep -v grep | grep -i '[n]ginx: worker' | wc -l
  ps aux --sort=-%cpu | head -5
  ps -eo pid,comm | sort -rnk 1 | tail -n 3
  hostname && uptime
  hostname; echo "--- load ---"; uptime
  nvidia-smi
  nvidia-smi -L 2>/dev/null || echo no GPU
  nvidia-smi --query-gpu=name,memory.used --format=csv,noheader
  systemctl status
  systemctl --no-pager status nginx.service 2>&1
  cat /etc/os-release
  grep -c processor /proc/cpuinfo
  docker ps
  docker ps -a --format '{{.Names}} {{.Status}}'
  node --version
  python3 --version
  go version
  zig version
  javac -version
  c++ --version
  ninja --version
  whoami
  id
  date
  date -u '+%F %T'
  lscpu
  sysctl -n hw.ncpu
  which cargo
  command -v cargo >/dev/null && echo yes
`);

const VIEWS = linesIn(`
  ls
  ls -la
  ls /var/log | wc -l
  pwd
  hostname && pwd
  journalctl -u nginx
  journalctl -u nginx -n 50 --since '1 hour ago' --no-pager
  brew list
  docker logs web
  docker logs --tail 20 web
  ollama list
  cat /home/ada/notes.txt
  cat /tmp/x
  cat /etc/../home/ada/x
  cat /proc/self/cwd/x
`);

const CHANGES = linesIn(`
  hostname NEW
  hostnamectl hostname NEW
  ifconfig eth0 down
  ip a flush eth0
  systemctl --state --state reboot
  hostname -F /etc/hostname
  date -s 10:00
  date 0101
  sysctl -w a=b
  sysctl a=b
  sysctl -p
  nvidia-smi -r
  nvidia-smi -i 0 -r
  nvidia-smi -pm 1
  nvidia-smi -f file
  systemctl restart nginx
  systemctl restart status
  systemctl -t status restart nginx
  docker rm web
  docker rm ps
  journalctl --vacuum-time=1d
  journalctl -n --rotate
  brew install list
  ollama rm llama3
  ps | sort -o out
  ps | sort -ro/tmp/out
  ps | uniq - out
  command rm x
  make test
  rm -rf build
  rm -rf /tmp/x
  rsync --delete ./ x:
  npm install
  git clean -fd
  touch x
  uptime && rm -rf build
  uptime | tee log
`);

const USES_OF_THE_FOLDER = linesIn(`
  docker compose ps
  df .
  grep -r x
  grep x file
  grep '' file
  grep -e x file
  grep -f f
  grep -A 3 x file
  head -n 5 file
  cat notes.txt
  cat /etc/os-release notes.txt
  ls build
  which ./tool
  python3 backfill.py
  node --version app.js
  ./deploy.sh
  ./uptime
  ./tool --version
  unknown --version
`);

const OTHER_SYNTAX = linesIn(`
  cat /etc/*
  cat ~/x
  echo *
  echo a?
  echo [ab]
  echo $PWD
  echo "$(rm x)"
  echo \`rm x\`
  cat <(rm x)
  uptime > f
  uptime 2>> f
  uptime >& f
  > f uptime
  wc -l < file
  cat <<< text
  PATH=. uptime
  PATH=.; uptime
  sudo uptime
  cd / && uptime
  uptime &
  (uptime) > f
  uptime() { rm x; }; uptime
  uptime |
  uptime (x
  echo a (x
  echo 'open
  # only a comment
`);

describe.each([
  { kind: 'a question about the machine', lines: QUESTIONS, asks: true, advises: true },
  { kind: 'a line that only shows something', lines: VIEWS, asks: false, advises: true },
  { kind: 'a line that changes something', lines: CHANGES, asks: false, advises: false },
  {
    kind: 'a line that may use its folder',
    lines: USES_OF_THE_FOLDER,
    asks: false,
    advises: false,
  },
  { kind: 'a line with more than plain calls', lines: OTHER_SYNTAX, asks: false, advises: false },
])('$kind', ({ lines, asks, advises }) => {
  it.each(lines)(`${asks ? 'only asks' : 'does not only ask'} about the machine: %s`, (line) => {
    expect(onlyAsksAboutMachine({ kind: 'line', line })).toBe(asks);
  });

  it.each(lines)(`${advises ? 'may' : 'may not'} be advised to run in the home: %s`, (line) => {
    expect(mayAdviseHome({ kind: 'line', line })).toBe(advises);
  });
});

it('a command after a line break counts', () => {
  expect(onlyAsksAboutMachine({ kind: 'line', line: 'uptime\nrm -rf build' })).toBe(false);
});

it.each([
  { argv: ['uptime'], asks: true },
  { argv: ['df', '-h', '/'], asks: true },
  { argv: ['grep', '*', '/proc/cpuinfo'], asks: true },
  { argv: ['true'], asks: false },
  { argv: ['echo', 'hello'], asks: false },
  { argv: ['hostname', 'NEW'], asks: false },
  { argv: ['hostname', ''], asks: false },
  { argv: ['cat', '/etc/os-release /etc/issue'], asks: false },
  { argv: ['uptime', '&&', 'hostname'], asks: false },
  { argv: ['./uptime'], asks: false },
])('that the argv $argv only asks about the machine is $asks', ({ argv, asks }) => {
  expect(onlyAsksAboutMachine({ kind: 'argv', argv })).toBe(asks);
});

import { expect, test } from 'vitest';
import { listeningRows } from '../../../../src/platform/system/linux-sockets.ts';
import { openPortsInNetstat } from '../../../../src/platform/system/macos.ts';

test('the TCP tables of Linux are read without connections that are under way', () => {
  // Ports are hexadecimal: 1538 is 5432, and 0050 is 80. The state 0A is LISTEN.
  const rows = [
    '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode',
    '   0: 0100007F:1538 00000000:0000 0A 00000000:00000000 00:00000000 00000000   110        0 21001 1',
    '   1: 0100007F:C350 0100007F:1538 01 00000000:00000000 00:00000000 00000000  1000        0 21002 1',
    '   2: 00000000000000000000000000000000:0050 00000000000000000000000000000000:0000 0A 0 0 0',
  ];
  expect(listeningRows(rows.join('\n')).map(({ port }) => port)).toEqual([5432, 80]);
});

test('the table of netstat is read without connections that are under way', () => {
  const table = [
    'Active Internet connections (including servers)',
    'Proto Recv-Q Send-Q  Local Address          Foreign Address        (state)',
    'tcp4       0      0  127.0.0.1.5432         *.*                    LISTEN',
    'tcp46      0      0  *.8080                 *.*                    LISTEN',
    'tcp4       0      0  10.0.0.2.50000         1.2.3.4.443            ESTABLISHED',
  ];
  expect(openPortsInNetstat(table.join('\n'))).toEqual([5432, 8080]);
});

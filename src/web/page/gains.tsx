// The section "What it brings": the figures of `meshwork stats --all-projects`.
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import {
  CAUSES_SHOWN_MAX,
  causeText,
  NOT_COUNTED,
  remedyText,
  scopeText,
  totalsText,
} from '../../jobs/rules/stats/stats-text.ts';
import type { StatsReport } from '../../protocol/jobs/stats-report.ts';
import { formatDuration, groupedCountOf } from '../../util/index.ts';
import { Paragraph, Section } from './elements.tsx';
import { callApi, usePolling } from './server.tsx';

const REFRESH_MS = 5000;

function Figures({ stats }: { readonly stats: StatsReport }): JSX.Element {
  const longestMs = Math.max(1, ...stats.nodes.map(({ ms }) => ms));
  return (
    <>
      <p>
        <b>{scopeText(stats)}.</b> {stats.commands > 0 && totalsText(stats)}
      </p>
      <table class="gains">
        <tbody>
          {stats.nodes.map(({ node, local, commands, ms }) => (
            <tr>
              <th scope="row">{local ? `${node} (here)` : node}</th>
              <td>
                <span class="share" style={{ width: `${(ms / longestMs) * 100}%` }} />
              </td>
              <td>{formatDuration(ms)}</td>
              <td class="dim">{groupedCountOf(commands, 'command')}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {stats.causes.slice(0, CAUSES_SHOWN_MAX).map((cause) => (
        <div class="finding">
          <Paragraph text={`Kept here for ${causeText(cause)}`} />
          <Paragraph kind="dim" text={`→ ${remedyText(cause)}`} />
        </div>
      ))}
      <Paragraph kind="dim" text={NOT_COUNTED} />
    </>
  );
}

export function Gains(): JSX.Element {
  const [stats, setStats] = useState<StatsReport | null>(null);
  const fault = usePolling(async () => {
    setStats(await callApi('stats', {}));
    return REFRESH_MS;
  }, []);

  return (
    <Section id="gains" title="What it brings">
      <div class="box">
        {stats === null ? (
          <Paragraph kind="dim" text={fault ?? '`meshwork stats` is counting…'} />
        ) : (
          <Figures stats={stats} />
        )}
      </div>
    </Section>
  );
}

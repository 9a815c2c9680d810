// The links, files and description of an event. The server has cleaned them, and HTML stays in the frame of the mail reader.
import { HtmlFrame } from '../mail/reader/html';
import { API, withQuery } from '../shared/api';
import { withoutControls } from '../shared/format';
import { t } from '../shared/language';
import { withLinks } from '../shared/links';
import { Section } from '../shared/parts';
import { eventAddress, type EventDetails } from './events';

/** The organizer chooses the label of a link, so its site is shown beside it. */
const Site = ({ url }: { url: string }) => <span class="muted"> {URL.parse(url)?.hostname}</span>;

export const JoinButton = ({ url }: { url: string }) => (
  <p>
    <a class="button primary" href={url} target="_blank" rel="noopener noreferrer">
      {t('Join the meeting')}
    </a>{' '}
    <Site url={url} />
  </p>
);

export function Description({ event: { description, description_html: html, etag } }: { event: EventDetails }) {
  if (html)
    return (
      <div class="event-html">
        <HtmlFrame key={etag} title={t('Description')} html={html} />
      </div>
    );
  return (
    description && (
      <p class="lines" dir="auto">
        {withLinks(description)}
      </p>
    )
  );
}

function Attachment({
  event,
  file: { name, url, number },
}: {
  event: EventDetails;
  file: EventDetails['attachments'][number];
}) {
  const label = <bdi>{withoutControls(name)}</bdi>;
  if (url)
    return (
      <li>
        <a href={url} target="_blank" rel="noopener noreferrer">
          {label}
        </a>
        <Site url={url} />
      </li>
    );

  const address = withQuery(`${API}${eventAddress(event.id)}/attachments/${number}`, { instance: event.instance });
  return (
    <li>
      {number == null ? (
        label
      ) : (
        <a href={address} download>
          {label}
        </a>
      )}
    </li>
  );
}

export const Attachments = ({ event }: { event: EventDetails }) =>
  event.attachments.length > 0 && (
    <Section title={t('Attachments')}>
      <ul class="event-links">
        {event.attachments.map((file) => (
          <Attachment event={event} file={file} />
        ))}
      </ul>
    </Section>
  );

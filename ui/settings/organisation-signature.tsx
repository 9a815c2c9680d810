// The signature that the organisation has made for the user, and the part of the profile that the user can change.
import { Action, change } from '../shared/action';
import type { Answer } from '../shared/api';
import type { Field, Texts } from '../shared/form';
import { t } from '../shared/language';
import { useData } from '../shared/live';
import { Failure, Section } from '../shared/parts';
import { ofUser } from '../shared/session';
import { SignaturePreview } from '../shared/signature-preview';
import { toast } from '../shared/toast';

/** In both forms, so that a mail program takes the one that it can use. */
async function copy({ text, html }: { text: string; html: string }): Promise<void> {
  const forms = {
    'text/plain': new Blob([text], { type: 'text/plain' }),
    'text/html': new Blob([html], { type: 'text/html' }),
  };
  await navigator.clipboard.write([new ClipboardItem(forms)]);
  toast({ text: t('Copied') });
}

const personalFields = (profile: Answer<'account_profile_show'>): Field[] => [
  { name: 'phone', label: t('Phone'), type: 'tel', isOptional: true, value: profile.phone },
  { name: 'mobile', label: t('Mobile'), type: 'tel', isOptional: true, value: profile.mobile },
  { name: 'pronouns', label: t('Pronouns'), isOptional: true, value: profile.pronouns },
];

/** A form leaves out empty fields, which the server would leave as they are. */
const savePersonal = ({ phone = '', mobile = '', pronouns = '' }: Texts): Promise<unknown> =>
  change('PATCH', ofUser('/profile/personal'), { phone, mobile, pronouns });

export function OrganisationSignature() {
  const prescribed = useData<'account_signature'>(ofUser('/signature'));
  const signature = prescribed.data?.signature;
  const profile = useData<'account_profile_show'>(signature ? ofUser('/profile') : null);
  if (!signature) return <Failure error={prescribed.error} />;

  return (
    <Section title={t('Your organisation’s signature')}>
      <SignaturePreview html={signature.html} />
      <p class="secondary">
        {t('Mail programs such as Outlook or Apple Mail do not get it. Copy it into their settings.')}
      </p>
      <Failure error={profile.error} />
      <div class="buttons">
        {profile.data && (
          <Action
            label={t('Change your details')}
            title={t('Change your details')}
            text={t('An administrator sets your name, job title and department.')}
            fields={personalFields(profile.data)}
            action={t('Save')}
            run={savePersonal}
          />
        )}
        {navigator.clipboard && <Action label={t('Copy')} run={() => copy(signature)} />}
      </div>
    </Section>
  );
}

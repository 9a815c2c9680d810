//! The phrases. Each family has English, German, French and Spanish ones, in this order, each language on new lines. Case, accents
//! and punctuation do not matter. Words with which honest shops sell do not belong here.

use super::Family;
use crate::Signal;

/// A subject of these words alone only greets.
pub(crate) const GREETINGS: &str = "hi hii hello hey there good day morning evening greeting greetings dear dearest beloved friend my one \
    to you how are attention attn please sir nice hallo guten tag lieber freund bonjour salut cher ami hola saludos buenos dias querido amigo";

/// The phrases that are searched in the subject.
pub(super) const SUBJECT: &[Family] = &[
    (
        Signal::SubjectUrges,
        "urgent*, immediate attention, your reply, your response, please reply, reply me, get back to me, last warning, \
         final notice, are you there, can i trust you, good news, congrat*, i need your, i await*, i wait, god bless, \
         dringend*, letzte warnung, bitte antworten, herzlichen glückwunsch, \
         dernier avertissement, répondez, félicitations, \
         última advertencia, último aviso, felicidades",
    ),
    (
        Signal::SubjectOfTrade,
        "purchase order, new order, proforma, pro forma, rfq, request for quot*, quotation, inquiry, enquiry, remittance, \
         swift copy, payment advice, payment copy, payment slip, overdue, shipping document*, shipment document*, \
         business proposal, business offer, business opportunity, proposal partner*, investment, loan, loans, your fund*, \
         donation, compensation, lottery, \
         geschäftsvorschlag, kreditangebot*, darlehen*, spende von, gewinnbenachrichtigung, \
         offre de prêt, proposition d’affaires, bon de commande, \
         orden de compra, comprobante de pago, oferta de préstamo, solicitud de cotización",
    ),
    (
        Signal::SubjectOfPayment,
        "invoice*, payment*, order, po, receipt, statement of account, shipment, bank transfer, wire transfer, \
         rechnung, zahlung, bestellung, überweisung, \
         facture, paiement, commande, virement, \
         factura, pago, pedido, transferencia",
    ),
];

/// The phrases that are searched at the beginning of the text.
pub(super) const GREETING: &[Family] = &[(
    Signal::GreetsNobody,
    "dear friend, dear good friend, hello friend, my dear, hello dear, hi dear, dearest, dear beloved, dear one, dear \
         beneficiary, attention beneficiary, dear winner, dear email \
         user, dear account holder, greetings to you, good day to you, compliment of the*, compliments of the*, \
         lieber freund, hallo mein lieber, lieber gewinner, sehr geehrter begünstigter, \
         cher ami, bonjour très cher, cher bénéficiaire, cher gagnant, \
         querido amigo, estimado amigo, estimado beneficiario, estimado ganador",
)];

/// The phrases that are searched anywhere in the text.
pub(super) const TEXT: &[Family] = &[
    (
        Signal::Fortune,
        "next of kin, my late husband, my late father, my late client, deceased client, deceased customer, inheritance \
         fund*, my inheritance, unclaimed fund*, dormant account, your fund, your funds, the fund to you*, transfer the \
         fund*, transfer of the fund*, transfer this fund*, fund transfer, atm card, atm visa, consignment box*, trunk \
         box*, diplomatic agent, compensation fund*, scam victim*, foreign partner, same last name, same surname, the sum \
         of, total sum, charity work, less privileged, the orphan*, widow, barrister, plane crash, donation of, central \
         bank of, monetary fund, \
         nächster angehöriger, nächsten angehörigen, mein verstorbener, meines verstorbenen, verstorbenen kunden, \
         gleichen nachnamen, spende von, spende in höhe, ruhendes konto, \
         mon défunt mari, mon défunt père, mon défunt client, plus proche parent, mon héritage, transfert des fonds, \
         faire don de, phase terminale, \
         mi difunto esposo, mi difunto padre, mi difunto cliente, pariente más cercano, mi herencia, fondos no \
         reclamados, donación de",
    ),
    (
        Signal::Plea,
        "get back to me, reply me, reply back to me, urgent response, urgent reply, urgent assistance, reply urgently, \
         swift response, await your response, awaiting your response, awaiting your reply, waiting for your urgent, come \
         to you as a surprise, you do not know me, we have not met, strictly confidential, utmost confidential*, \
         trustworthy person, honest person, can i trust you, god bless you, god fearing, remain blessed, did you receive \
         my, did you get my previous, something important to, my private email, for more details reply, upon your \
         response, upon your reply, as soon as i hear from you, risk free, \
         dringende antwort, streng vertraulich, vertrauenswürdige person, gott segne sie, meine private e-mail, melden \
         sie sich bei mir für, \
         réponse urgente, strictement confidentiel*, personne de confiance, que dieu vous bénisse, mon e-mail privé, \
         respuesta urgente, estrictamente confidencial, persona de confianza, dios te bendiga, mi correo privado",
    ),
    (
        Signal::Deal,
        "business proposal, business proposition, lucrative, mutual benefit, benefit both of us, investment opportunit*, \
         invest in your country, investment in your country, project funding, project financing, offer loan*, loan offer, \
         need a loan, low interest rate, interest rate of, willing to invest, profitable business, our representative in \
         your, crude oil, gold bars, trading robot, get rich, earn money from home, passive income, \
         geschäftsvorschlag, lukrativ*, benötigen sie einen kredit, brauchen sie einen kredit, wir bieten darlehen, in \
         ihrem land investieren, passives einkommen, \
         proposition d’affaires, offre de prêt, prêt entre particuliers, investir dans votre pays, revenu passif, \
         propuesta de negocio, necesita un préstamo, ofrecemos préstamos, invertir en su país, ingresos pasivos",
    ),
    (
        Signal::Order,
        "attached purchase order, attached po, attached order, our new order, our purchase order, proforma invoice, pro \
         forma invoice, swift copy, payment copy, payment advice, payment slip, remittance advice, your best price*, best \
         quotation, kindly quote, please quote us, kindly confirm, kindly find attached, confirm your bank details, \
         shipping documents, bill of lading, packing list, we are a manufacturer, we are manufacturer, our factory, free \
         sample*, \
         beigefügte bestellung, zahlungsavis, ihr bestes angebot, \
         bon de commande ci-joint, facture proforma, avis de paiement, votre meilleur prix, \
         orden de compra adjunta, factura proforma, comprobante de pago, su mejor precio",
    ),
    (
        Signal::Prize,
        "you have won, lucky winner*, your winning*, winning number*, claim your prize, claim your reward, \
         lottery, jackpot, powerball, mega millions, email address was selected, email has been selected, you have been \
         selected to receive, claims agent, \
         sie haben gewonnen, glücklicher gewinner, glücklichen gewinner*, gewinnbenachrichtigung, gewinnnummer, \
         vous avez gagné, heureux gagnant*, votre gain, loterie, \
         usted ha ganado, afortunado ganador, reclame su premio, lotería",
    ),
    (
        Signal::AccountThreat,
        "your mailbox, mailbox is full, mailbox quota, pending messages, messages are pending, undelivered messages, \
         incoming messages, incoming mails, your webmail, email administrator, mail administrator, keep same password, \
         keep the same password, keep current password, revalidate, re-validate, account will be suspended, account will \
         be closed, account will be deactivated, account will be disabled, account has been suspended, account has been \
         limited, avoid suspension, avoid deactivation, avoid losing your, verify your account now, update your account \
         information, \
         ihr postfach ist voll, konto wird gesperrt, konto wurde gesperrt, konto wurde eingeschränkt, sperrung zu \
         vermeiden, \
         votre boîte aux lettres est pleine, compte sera suspendu, compte a été suspendu, éviter la suspension, \
         su buzón está lleno, cuenta será suspendida, cuenta ha sido suspendida, evitar la suspensión",
    ),
    (
        Signal::Extortion,
        "bitcoin wallet, btc wallet, bitcoin address, btc address, in bitcoin*, i hacked, i have hacked, was hacked, i am \
         a hacker, my malware, my trojan, your webcam, adult site*, porn*, to all your contacts, \
         bitcoin-adresse, ich habe ihr gerät gehackt, an alle ihre kontakte, \
         portefeuille bitcoin, j’ai piraté, à tous vos contacts, \
         billetera de bitcoin, cartera de bitcoin, he hackeado, a todos sus contactos",
    ),
    (
        Signal::Drugs,
        "viagra, cialis, without prescription, no prescription, erectile, penis, magic mushroom*, psilocybin, \
         psychedelic*, dmt, lsd, k2 spice, k2 spray, vape cart*, discreet shipping, discreet delivery, fake passport*, \
         counterfeit money, cloned card*, \
         ohne rezept, potenzmittel, führerschein kaufen, \
         sans ordonnance, faux passeport*, \
         sin receta, pasaporte falso",
    ),
    (
        Signal::Leads,
        "email list of, attendees list, attendee list, visitors list, users list, decision makers, verified contacts, \
         target audience, target industry, target geography, counts and pricing, opt-in contacts, backlink*, seo service*, seo package*, seo expert*, organic \
         traffic, organic visit*, first page of google, top of google, your ranks, search engine ranking*, bulk email*, \
         redesign your website, mobile app development, \
         firmenadressen, adressen kaufen, erste seite von google, \
         base de données d’e-mails, première page de google, \
         bases de datos de correos, primera página de google",
    ),
    (
        Signal::Dating,
        "looking for a man, looking for a serious relationship, soul mate, hot girls, my naked, my nude, my hot photos, \
         sex dating, i am single, i saw your profile, send you my picture*, send you my photo*, \
         suche einen mann, heiße frauen, sexkontakt*, \
         je suis célibataire, rencontre coquine, je cherche un homme, \
         busco un hombre, soy soltera, chicas calientes",
    ),
    (
        Signal::PersonalData,
        "your full name*, full names, your occupation, marital status, your nationality, copy of your passport, copy of \
         your id, your direct phone, your private phone, your home address, your bank details, your banking details, \
         ihr vollständiger name, ihren vollständigen namen, kopie ihres ausweises, \
         votre nom complet, copie de votre passeport, vos coordonnées bancaires, \
         su nombre completo, copia de su pasaporte, sus datos bancarios",
    ),
    (
        Signal::Messenger,
        "whatsapp, whats app, whatsap, telegram, wechat, wickr, skype id, qq",
    ),
];

# Mail::DMARC for forwarded_authors.py. Answers each line of JSON with its result and what it would do with the message.
use strict;
use warnings;
use JSON::PP;
use Mail::DMARC::PurePerl;
use Net::DNS;

my $case;
$| = 1;

# Every name exists, and has the TXT record that the case gives it.
{
    no warnings qw(redefine once);
    *Net::DNS::Resolver::send = sub {
        my (undef, $name, $type) = @_;
        my $packet = Net::DNS::Packet->new($name, $type);
        my $record = $case->{policies}{$name};
        $packet->push(answer => Net::DNS::RR->new(qq($name TXT "$record"))) if $record;
        return $packet;
    };
    *Mail::DMARC::Base::has_dns_rr = sub { 1 };
}

while (my $line = <STDIN>) {
    $case = decode_json($line);
    my $result = Mail::DMARC::PurePerl->new(
        source_ip   => '192.0.2.25',
        header_from => $case->{author},
        spf         => [{ domain => 'mail.invalid', scope => 'mfrom', result => 'fail' }],
        dkim        => [map { { domain => $_, selector => 's', result => 'pass' } } @{ $case->{signers} }],
    )->validate;
    print $result->result, ' ', $result->disposition, "\n";
}

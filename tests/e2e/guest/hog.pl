# Holds memory on request. /hogs/POD has a size in MiB, and optionally the seconds to pause after each MiB.
# The file is deleted when the size is reached. This is Perl because it starts much faster than Python under emulation.
use strict;

my $request = "/hogs/$ENV{HOSTNAME}";
my @held;
$0 = "hog:$ENV{HOSTNAME}";
$SIG{TERM} = sub { exit };

while (1) {
    sleep 1 until -s $request;
    open my $file, '<', $request or die "$request: $!";
    my ($size, $pause) = split ' ', <$file>;
    while (@held < $size) {
        push @held, 'x';
        $held[-1] x= 1 << 20;
        select undef, undef, undef, $pause if $pause;
    }
    unlink $request;
}

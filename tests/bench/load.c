/* The load generator of the benchmarks. It shares the processors with the server, so it does as little as it can; it has no code
 * in common with any server. Each session waits for a reply before it sends again. Only 127.0.0.1 can be reached.
 *
 *   load smtp PORT    sends messages         load imap PORT -o login|select|append|fetch|fetchall|store
 *   load sink PORT    accepts messages       load pop3 PORT    retrieves messages
 *
 *   -s SESSIONS    -n OPERATIONS in total    -D SECONDS    -l OCTETS of a message
 *   -A USER:PASSWORD    -f SENDER    -r RECIPIENT    -u USERS: %d in -A and -r stands for a number below this
 *   -k MESSAGES of a connection    -P uses PIPELINING    -S uses STARTTLS
 *   -b sends random base64, as of a compressed file, instead of words
 *   -m connects from many networks within 127.0.0.0/8, for a server that limits each
 *   -a ADDRESS of this machine on which the sink listens instead
 *
 * It prints "ok=OPERATIONS rate=PER_SECOND p99_ms=LATENCY". Any refusal or lost connection ends it with the exit code 1. */

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static struct sockaddr_in address = {.sin_family = AF_INET};
static int sessions = 1, users = 1, size = 4096, per_connection;
static long total;
static double seconds;
static bool pipelining, is_attachment, has_many_sources;
static const char *recipient = "u%d@bench.test", *sender = "sender@peer.test", *credentials, *operation = "";
static const char *sink_address = "127.0.0.1";
static SSL_CTX *tls;

static void require(bool condition, const char *what) {
    if (condition) return;
    fprintf(stderr, "load: %.200s (errno %d)\n", what, errno);
    exit(1);
}

static void set_option(int fd, int level, int name) {
    setsockopt(fd, level, name, &(int){1}, sizeof(int));
}

/* Takes the 8,192 networks of 21 bits in turn. Each run begins elsewhere. */
static void choose_source(int fd) {
    static atomic_uint connections;
    uint32_t network = (getpid() * 97u + connections++) % 8192;
    struct sockaddr_in source = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK + (network << 11))};
    require(!bind(fd, (void *)&source, sizeof source), "cannot choose the source address");
}

static int open_connection(int flags) {
    int fd = socket(AF_INET, SOCK_STREAM | flags, 0);
    if (has_many_sources) choose_source(fd);
    set_option(fd, IPPROTO_TCP, TCP_NODELAY);
    require(!connect(fd, (void *)&address, sizeof address) || errno == EINPROGRESS, "cannot connect");
    return fd;
}

/* Measuring */

static double started, last_finished, *latencies;
static atomic_long begun;
static long finished, samples, capacity;
static pthread_mutex_t results = PTHREAD_MUTEX_INITIALIZER;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static bool is_over(void) {
    return (total && begun >= total) || (seconds && now() - started >= seconds);
}

static bool begin_operation(void) {
    return !is_over() && (begun++ < total || !total);
}

static void record(double since, long operations) {
    pthread_mutex_lock(&results);
    if (samples == capacity) latencies = realloc(latencies, (capacity += 1 << 20) * sizeof *latencies);
    last_finished = now();
    latencies[samples++] = last_finished - since;
    finished += operations;
    pthread_mutex_unlock(&results);
}

static int compare(const void *one, const void *other) {
    double difference = *(const double *)one - *(const double *)other;
    return (difference > 0) - (difference < 0);
}

static void report(void) {
    require(samples, "nothing was finished");
    qsort(latencies, samples, sizeof *latencies, compare);
    printf("ok=%ld rate=%.1f p99_ms=%.3f\n", finished, finished / (last_finished - started), latencies[samples * 99 / 100] * 1e3);
}

/* Messages: each has its own header, and all have the same random body. */

static struct iovec body;

static int write_base64(char *text) {
    const char *alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    int length = 0;
    while (length < size - 400) {
        for (int column = 0; column < 76; column++) text[length++] = alphabet[random() % 64];
        length += sprintf(text + length, "\r\n");
    }
    return length;
}

static int write_words(char *text) {
    int length = 0, line = 0;
    for (uint32_t random = 12345; length < size - 400;) {
        random = random * 1664525 + 1013904223;
        for (int letters = 2 + (random >> 28) % 9; letters > 0; letters--) {
            random = random * 1664525 + 1013904223;
            text[length++] = 'a' + (random >> 24) % 25;
        }
        bool is_full = length - line > 66;
        length += sprintf(text + length, is_full ? "\r\n" : " ");
        if (is_full) line = length;
    }
    return length;
}

static void make_body(const char *end) {
    char *text = malloc(size + 256);
    int length = is_attachment ? write_base64(text) : write_words(text);
    body = (struct iovec){text, length + sprintf(text + length, "\r\n%s", end)};
}

static int make_header(char *header, long number, const char *to) {
    const char *type = is_attachment ? "application/zip\r\nContent-Transfer-Encoding: base64" : "text/plain; charset=utf-8";
    return sprintf(header,
                   "Message-ID: <%lx.%lx@peer.test>\r\nDate: Mon, 24 Nov 2025 10:11:12 +0000\r\nFrom: Bench Sender <%s>\r\n"
                   "To: Bench User <%s>\r\nSubject: load test message number %ld\r\nMIME-Version: 1.0\r\n"
                   "Content-Type: %s\r\nX-Pad: %080d\r\n\r\n",
                   (long)(started * 1e6), number, sender, to, number, type, 0);
}

/* Writes the name of a user, and returns the password, which follows it after a NUL. */
static char *make_login(char name[256], int user) {
    snprintf(name, 256, credentials ? credentials : "", user % users);
    char *colon = strchr(name, ':');
    require(colon, "-A USER:PASSWORD is needed");
    *colon = 0;
    return colon + 1;
}

/* SMTP: one thread serves all sessions. */

/* The reply that a session waits for. */
enum state { GREETING, EHLO, STARTTLS, HANDSHAKE, AUTH, MAIL, RCPT, DATA, TEXT, QUIT, CLOSED };

struct session {
    int fd, messages, received;
    enum state state;
    SSL *ssl;
    long number;
    double sent;
    struct iovec unsent[2];
    char to[128], input[4096], output[1024];
};

static int epoll;

static void watch(int fd, uint32_t events, void *owner) {
    epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){events, {.ptr = owner}});
}

static void connect_session(struct session *session) {
    *session = (struct session){.fd = open_connection(SOCK_NONBLOCK)};
    watch(session->fd, EPOLLIN | EPOLLOUT | EPOLLET, session);
}

/* Whether a call has to wait for the socket. */
static bool must_wait(struct session *session, long result) {
    if (result > 0) return false;
    int error = session->ssl ? SSL_get_error(session->ssl, result) : 0;
    bool is_open = session->ssl ? error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE : result < 0 && errno == EAGAIN;
    require(is_open, "the connection is lost");
    return true;
}

static void flush(struct session *session) {
    struct iovec *parts = session->unsent;
    while (parts[0].iov_len || parts[1].iov_len) {
        struct iovec *next = parts[0].iov_len ? parts : parts + 1;
        long written = session->ssl ? SSL_write(session->ssl, next->iov_base, next->iov_len) : writev(session->fd, parts, 2);
        if (must_wait(session, written)) return;
        for (; written; next++) {
            size_t taken = (size_t)written < next->iov_len ? (size_t)written : next->iov_len;
            *next = (struct iovec){(char *)next->iov_base + taken, next->iov_len - taken};
            written -= taken;
        }
        session->sent = now();
    }
}

static void say(struct session *session, enum state next, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    session->unsent[0] = (struct iovec){session->output, vsprintf(session->output, format, arguments)};
    va_end(arguments);
    session->state = next;
    flush(session);
}

static void authenticate(struct session *session) {
    static int logins;
    char plain[257] = "", encoded[400], *password = make_login(plain + 1, logins++);
    EVP_EncodeBlock((void *)encoded, (void *)plain, password - plain + strlen(password));
    say(session, AUTH, "AUTH PLAIN %s\r\n", encoded);
}

static void next_message(struct session *session) {
    if ((per_connection && session->messages++ == per_connection) || !begin_operation()) return say(session, QUIT, "QUIT\r\n");
    session->number = begun - 1;
    snprintf(session->to, sizeof session->to, recipient, (int)(session->number % users));
    say(session, MAIL, pipelining ? "MAIL FROM:<%s>\r\nRCPT TO:<%s>\r\nDATA\r\n" : "MAIL FROM:<%s>\r\n", sender, session->to);
}

/* Handles a positive reply, or the end of the handshake. */
static void advance(struct session *session) {
    switch (session->state) {
    case GREETING:
    case HANDSHAKE:
        return say(session, EHLO, "EHLO client.peer.test\r\n");
    case EHLO:
        if (tls && !session->ssl) return say(session, STARTTLS, "STARTTLS\r\n");
        return credentials ? authenticate(session) : next_message(session);
    case STARTTLS:
        SSL_set_fd(session->ssl = SSL_new(tls), session->fd);
        session->state = HANDSHAKE;
        return;
    case AUTH:
        return next_message(session);
    case MAIL:
        return say(session, RCPT, pipelining ? "" : "RCPT TO:<%s>\r\n", session->to);
    case RCPT:
        return say(session, DATA, pipelining ? "" : "DATA\r\n");
    case DATA:
        session->unsent[0] = (struct iovec){session->output, make_header(session->output, session->number, session->to)};
        session->unsent[1] = body;
        session->state = TEXT;
        return flush(session);
    case TEXT:
        record(session->sent, 1);
        return next_message(session);
    default:
        SSL_free(session->ssl);
        close(session->fd);
        session->state = CLOSED;
    }
}

static void serve_session(struct session *session) {
    flush(session);
    while (session->state != CLOSED) {
        if (session->state == HANDSHAKE) {
            if (must_wait(session, SSL_connect(session->ssl))) return;
            advance(session);
        }
        char *line = session->input, *end = line + session->received;
        long room = sizeof session->input - session->received;
        long length = session->ssl ? SSL_read(session->ssl, end, room) : read(session->fd, end, room);
        if (must_wait(session, length)) return;
        end += length;
        for (char *line_end; (line_end = memchr(line, '\n', end - line)); line = line_end + 1) {
            *line_end = 0;
            require(*line == '2' || *line == '3', line);
            if (line[3] != '-') advance(session);
        }
        memmove(session->input, line, session->received = end - line);
        if (!session->ssl && length < room && session->state != CLOSED) return;
    }
    if (!is_over()) connect_session(session);
}

/* Ends when all messages are answered. Some sessions may not have been greeted by then. */
static void run_smtp(void) {
    struct session *all = calloc(sessions, sizeof *all);
    struct epoll_event events[256];
    for (int number = 0; number < sessions; number++) connect_session(all + number);
    while (!is_over() || finished < begun) {
        int count = epoll_wait(epoll, events, 256, 120000);
        require(count, "the server does not answer");
        for (int number = 0; number < count; number++) serve_session(events[number].data.ptr);
    }
}

/* The sink: an SMTP server that keeps nothing. */

struct client {
    int fd, length;
    bool is_in_text;
    /* The beginning of the current line. */
    char line[4];
};

static const char *answer_line(struct client *client) {
    if (client->is_in_text) {
        if (memcmp(client->line, ".\r\n", 3)) return "";
        client->is_in_text = false;
        record(now(), 1);
    } else if (!strncasecmp(client->line, "DATA", 4)) {
        client->is_in_text = true;
        return "354 Continue\r\n";
    } else if (!strncasecmp(client->line, "EHLO", 4)) {
        return "250-sink\r\n250-PIPELINING\r\n250-8BITMIME\r\n250 SIZE 100000000\r\n";
    } else if (!strncasecmp(client->line, "QUIT", 4)) {
        return "221 Bye\r\n";
    }
    return "250 2.0.0 Ok\r\n";
}

static void serve_client(struct client *client) {
    static char input[1 << 16], output[1 << 20];
    long length = read(client->fd, input, sizeof input);
    char *replies = output;
    for (long at = 0; at < length; at++) {
        if (client->length < 4) client->line[client->length++] = input[at];
        if (input[at] != '\n') continue;
        replies = stpcpy(replies, answer_line(client));
        client->length = 0;
    }
    if (length > 0 && (replies == output || write(client->fd, output, replies - output) > 0)) return;
    close(client->fd);
    free(client);
}

static void run_sink(void) {
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct epoll_event events[256];
    set_option(listener, SOL_SOCKET, SO_REUSEADDR);
    set_option(listener, IPPROTO_TCP, TCP_NODELAY);
    address.sin_addr.s_addr = inet_addr(sink_address);
    require(!bind(listener, (void *)&address, sizeof address) && !listen(listener, 4096), "cannot listen");
    watch(listener, EPOLLIN, NULL);
    for (; !is_over(); begun = finished) {
        for (int number = epoll_wait(epoll, events, 256, 200); number-- > 0;) {
            struct client *client = events[number].data.ptr;
            if (client) {
                serve_client(client);
                continue;
            }
            client = calloc(1, sizeof *client);
            watch(client->fd = accept(listener, NULL, NULL), EPOLLIN, client);
            dprintf(client->fd, "220 sink ESMTP\r\n");
        }
    }
}

/* IMAP and POP3: each session has a thread. */

static _Thread_local FILE *server;
static _Thread_local char line[4096];

static char *read_line(void) {
    require(fgets_unlocked(line, sizeof line, server), "the connection is lost");
    return line;
}

static void connect_reader(void) {
    static _Thread_local char buffer[1 << 18];
    int fd = open_connection(0);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){120, 0}, sizeof(struct timeval));
    setvbuf(server = fdopen(fd, "r"), buffer, _IOFBF, sizeof buffer);
    read_line();
}

/* Reads up to a line that begins with `end`. Returns the number in the last EXISTS. */
static long read_until(const char *end) {
    char literal[1 << 14], *brace;
    long exists = 0;
    while (strncmp(read_line(), end, strlen(end))) {
        require(strncmp(line, "a ", 2) && strncmp(line, "-ERR", 4), line);
        if (*line != '*') continue;
        if (strstr(line, " EXISTS")) exists = atol(line + 2);
        for (size_t left = (brace = strrchr(line, '{')) ? atol(brace + 1) : 0, taken; left; left -= taken)
            require((taken = fread_unlocked(literal, 1, left < sizeof literal ? left : sizeof literal, server)), "the connection is lost");
    }
    return exists;
}

#define ASK(end, ...) (dprintf(fileno(server), __VA_ARGS__), read_until(end))
#define IMAP(...) ASK("a OK", "a " __VA_ARGS__)

static bool is(const char *name) {
    return !strcmp(operation, name);
}

/* Returns the number of messages in the INBOX, if the operation selects it. */
static long log_in(int user) {
    char name[256], *password = make_login(name, user);
    connect_reader();
    IMAP("LOGIN %s %s\r\n", name, password);
    return is("login") || is("append") ? 0 : IMAP("SELECT INBOX\r\n");
}

static void log_out(void) {
    IMAP("LOGOUT\r\n");
    fclose(server);
}

static void append(long number, int user) {
    char header[1024], to[128];
    snprintf(to, sizeof to, recipient, user % users);
    struct iovec parts[] = {{header, make_header(header, number, to)}, body, {"\r\n", 2}};
    ASK("+", "a APPEND INBOX (\\Seen) {%zu}\r\n", parts[0].iov_len + body.iov_len);
    require(writev(fileno(server), parts, 3) > 0, "the connection is lost");
    read_until("a OK");
}

static void *run_imap(void *argument) {
    int user = (intptr_t)argument;
    bool is_login = is("login") || is("select");
    long messages = is_login ? 0 : log_in(user);
    require(messages || is_login || is("append"), "the mailbox is empty");
    for (long step = messages ? user * 7919L % messages : 0; begin_operation(); step++) {
        double since = now();
        if (is_login) log_in(user + step * sessions), log_out();
        else if (is("append")) append(step * sessions + user, user);
        else if (is("fetch")) IMAP("FETCH %ld BODY.PEEK[]\r\n", 1 + step % messages);
        else if (is("fetchall")) IMAP("FETCH 1:* BODY.PEEK[]\r\n");
        else if (is("store")) IMAP("STORE %ld %cFLAGS (\\Flagged)\r\n", 1 + step % messages, step / messages % 2 ? '-' : '+');
        else require(false, "unknown operation");
        record(since, is("fetchall") ? messages : 1);
    }
    if (!is_login) log_out();
    return NULL;
}

static void *run_pop3(void *argument) {
    for (int user = (intptr_t)argument; !is_over(); user += sessions) {
        char name[256], *password = make_login(name, user);
        connect_reader();
        ASK("+OK", "USER %s\r\n", name);
        ASK("+OK", "PASS %s\r\n", password);
        ASK("+OK", "STAT\r\n");
        for (long messages = atol(line + 4), number = 1; number <= messages && begin_operation(); number++) {
            double since = now();
            ASK(".\r\n", "RETR %ld\r\n", number);
            record(since, 1);
        }
        ASK("+OK", "QUIT\r\n");
        fclose(server);
    }
    return NULL;
}

static void run_threads(void *(*run)(void *)) {
    pthread_t threads[sessions];
    for (intptr_t number = 0; number < sessions; number++) require(!pthread_create(threads + number, NULL, run, (void *)number), "no thread");
    for (int number = 0; number < sessions; number++) pthread_join(threads[number], NULL);
}

int main(int count, char **arguments) {
    for (int option; (option = getopt(count, arguments, "s:n:D:l:A:f:r:u:k:o:a:PSbm")) != -1;) {
        switch (option) {
        case 's': sessions = atoi(optarg); break;
        case 'n': total = atol(optarg); break;
        case 'D': seconds = atof(optarg); break;
        case 'l': size = atoi(optarg); break;
        case 'A': credentials = optarg; break;
        case 'f': sender = optarg; break;
        case 'r': recipient = optarg; break;
        case 'u': users = atoi(optarg); break;
        case 'k': per_connection = atoi(optarg); break;
        case 'o': operation = optarg; break;
        case 'a': sink_address = optarg; break;
        case 'b': is_attachment = true; break;
        case 'm': has_many_sources = true; break;
        case 'P': pipelining = true; break;
        case 'S':
            tls = SSL_CTX_new(TLS_client_method());
            /* As most senders do, whatever the configuration of this machine prefers. */
            SSL_CTX_set1_groups_list(tls, "X25519:P-256");
            break;
        default: return 2;
        }
    }
    require(count == optind + 2 && (total || seconds), "usage: load smtp|sink|imap|pop3 PORT -n OPERATIONS|-D SECONDS [OPTIONS]");
    const char *mode = arguments[optind];
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(atoi(arguments[optind + 1]));
    signal(SIGPIPE, SIG_IGN);
    make_body(strcmp(mode, "smtp") ? "" : ".\r\n");
    epoll = epoll_create1(0);
    started = now();
    if (!strcmp(mode, "smtp")) run_smtp();
    if (!strcmp(mode, "sink")) run_sink();
    if (!strcmp(mode, "imap")) run_threads(run_imap);
    if (!strcmp(mode, "pop3")) run_threads(run_pop3);
    report();
}

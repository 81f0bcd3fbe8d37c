// TCP and UDP between the sockets of one program, on the loopback interface.
#include "table.h"

#include <arpa/inet.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>

#define AS_ANY(address) (struct sockaddr *)&(address), sizeof(address)

static char bytes[1 << 20];

static int option(int fd, int level, int name) {
    int value = -9;
    return getsockopt(fd, level, name, &value, &(socklen_t){sizeof value}) ? -1 : value;
}

static int set(int fd, int level, int name, int value) { return setsockopt(fd, level, name, &value, sizeof value); }

// Binds a socket to a free port, and returns its address.
static struct sockaddr_in place(int fd) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    if (bind(fd, AS_ANY(address))) exit(1);
    getsockname(fd, (struct sockaddr *)&address, &(socklen_t){sizeof address});
    return address;
}

static int tcp(void) { return socket(AF_INET, SOCK_STREAM, 0); }

static void connected(int *client, int *server) {
    int listener = tcp();
    struct sockaddr_in address = place(listener);
    if (listen(listener, 5) || connect(*client = tcp(), AS_ANY(address))) exit(1);
    *server = accept(listener, 0, 0);
    close(listener);
}

// Waits for an event.
static int await(int fd, short events) {
    struct pollfd entry = {fd, events, 0};
    return poll(&entry, 1, MS(LONG)) == 1 ? entry.revents : 0;
}

static void creation_and_options(void) {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP);
    struct ifreq request = {.ifr_name = "lo"};
    SHOW(fcntl(fd, F_GETFL) & O_NONBLOCK);
    SHOW(fcntl(fd, F_GETFD) * 2 + fcntl(tcp(), F_GETFD));
    SHOW(socket(AF_INET, SOCK_STREAM, IPPROTO_UDP));
    SHOW(socket(AF_INET, SOCK_STREAM | 64, 0));
    SHOW(option(fd, SOL_SOCKET, SO_TYPE));
    SHOW(option(fd, SOL_SOCKET, SO_DOMAIN));
    SHOW(option(fd, SOL_SOCKET, SO_PROTOCOL));
    SHOW(option(fd, SOL_SOCKET, SO_ERROR));
    SHOW(option(fd, IPPROTO_TCP, TCP_NODELAY));
    SHOW(set(fd, IPPROTO_TCP, TCP_NODELAY, 5) + option(fd, IPPROTO_TCP, TCP_NODELAY));
    SHOW(set(fd, SOL_SOCKET, SO_RCVBUF, 8192) + option(fd, SOL_SOCKET, SO_RCVBUF));
    SHOW(set(fd, IPPROTO_TCP, TCP_KEEPIDLE, 15) + option(fd, IPPROTO_TCP, TCP_KEEPIDLE));
    SHOW(set(fd, IPPROTO_TCP, TCP_KEEPIDLE, 0));
    SHOW(set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 1));
    SHOW(set(idle(), IPPROTO_TCP, TCP_NODELAY, 1));
    SHOW(ioctl(fd, SIOCGIFFLAGS, &request) + (request.ifr_flags & IFF_LOOPBACK));
    SHOW(ioctl(fd, SIOCGIFADDR, &request) + ntohl(((struct sockaddr_in *)&request.ifr_addr)->sin_addr.s_addr));
    SHOW(ioctl(fd, SIOCGIFFLAGS, &(struct ifreq){.ifr_name = "none"}));
}

static void ports(void) {
    int first = tcp(), second = tcp(), third = tcp();
    set(first, SOL_SOCKET, SO_REUSEADDR, 1), set(second, SOL_SOCKET, SO_REUSEADDR, 1);
    struct sockaddr_in address = place(first), any = {.sin_family = AF_INET, .sin_port = address.sin_port};
    SHOW(bind(first, AS_ANY(any)));
    SHOW(bind(third, AS_ANY(any)));
    SHOW(bind(third, (struct sockaddr *)&address, 4));
    SHOW(bind(second, AS_ANY(address)));
    SHOW(listen(first, 5));
    SHOW(listen(first, 5));
    SHOW(listen(second, 5));
    SHOW(option(first, SOL_SOCKET, SO_ACCEPTCONN) * 2 + option(second, SOL_SOCKET, SO_ACCEPTCONN));
    close(first);
    SHOW(listen(second, 5));
    SHOW(bind(socket(AF_INET, SOCK_STREAM, 0), AS_ANY(address)));
    SHOW(accept(third, 0, 0));
}

static void connecting(void) {
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), client = tcp();
    int quick = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), refused = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    struct sockaddr_in address = place(listener), own, seen;
    socklen_t size = sizeof seen;
    SHOW(connect(client, AS_ANY(address)));
    SHOW(getpeername(client, (struct sockaddr *)&seen, &size));
    SHOW(connect(refused, AS_ANY(address)));
    SHOW(await(refused, POLLOUT));
    SHOW(option(refused, SOL_SOCKET, SO_ERROR));
    SHOW(option(refused, SOL_SOCKET, SO_ERROR));
    set(listener, IPPROTO_TCP, TCP_NODELAY, 1), listen(listener, 5);
    SHOW(accept(listener, 0, 0));
    SHOW(recv(listener, &seen, 1, 0));
    SHOW(recv(quick, &seen, 1, 0));
    SHOW(connect(client, AS_ANY(address)));
    SHOW(connect(client, AS_ANY(address)));
    SHOW(await(listener, POLLIN));
    int server = accept4(listener, (struct sockaddr *)&seen, &size, SOCK_CLOEXEC);
    getsockname(client, (struct sockaddr *)&own, &size);
    SHOW(size * 2 + !memcmp(&own, &seen, 8));
    SHOW(fcntl(server, F_GETFL) & O_NONBLOCK);
    SHOW(option(server, IPPROTO_TCP, TCP_NODELAY));
    SHOW(poll(&(struct pollfd){listener, POLLIN, 0}, 1, 0));
    size = 4;
    SHOW(getpeername(client, (struct sockaddr *)&seen, &size) + size + (seen.sin_port == address.sin_port));
    SHOW(connect(quick, AS_ANY(address)));
    SHOW(await(quick, POLLOUT));
    SHOW(connect(quick, AS_ANY(address)));
    SHOW(connect(quick, AS_ANY(address)));
    SHOW(await(listener, POLLIN));
    close(listener);
    SHOW(await(quick, POLLIN));
    SHOW(read(quick, bytes, 1));
}

static void blocking_accept(void) {
    int listener = tcp();
    struct sockaddr_in address = place(listener);
    listen(listener, 5);
    setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &VAL(2), sizeof(struct timeval));
    TAKES(1, accept(listener, 0, 0));
    setsockopt(listener, SOL_SOCKET, SO_RCVTIMEO, &VAL(0), sizeof(struct timeval));
    handle(SIGUSR1, 0);
    pid_t child = pester(SIGUSR1);
    SHOW(accept(listener, 0, 0));
    handle(SIGUSR1, SA_RESTART);
    if (!fork()) rest(3), _exit(connect(tcp(), AS_ANY(address)));
    SHOW(accept(listener, 0, 0) > 0);
    end(child);
    if (!fork()) rest(1), _exit(shutdown(listener, SHUT_RDWR));
    SHOW(accept(listener, 0, 0));
}

static void half_close(void) {
    int client, server;
    connected(&client, &server);
    SHOW(write(client, "question", 8) + shutdown(client, SHUT_WR));
    SHOW(recv(server, bytes, 99, MSG_WAITALL));
    SHOW(await(server, POLLIN | POLLRDHUP));
    SHOW(write(server, "answer", 6) + close(server));
    SHOW(recv(client, bytes, 99, MSG_WAITALL));
    SHOW(read(client, bytes, 99));
    SHOW(option(client, SOL_SOCKET, SO_ERROR));
    SHOW(set(client, IPPROTO_TCP, TCP_NODELAY, 1));
}

static void resets(void) {
    int client, server;
    connected(&client, &server);
    SHOW(write(client, "unread", 6) + await(server, POLLIN) + close(server));
    SHOW(read(client, bytes, 99));
    SHOW(read(client, bytes, 99));
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    connected(&client, &server);
    setsockopt(server, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger)), close(server);
    SHOW(await(client, POLLIN));
    SHOW(option(client, SOL_SOCKET, SO_ERROR));
    connected(&client, &server);
    SHOW(close(server) + read(client, bytes, 99));
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
    SHOW(await(client, 0) & POLLHUP);
    SHOW(send(client, "x", 1, MSG_NOSIGNAL));
}

static void back_pressure(void) {
    int client, server;
    long sent = 0, received = 0, wrong = 0, length;
    connected(&client, &server);
    for (size_t i = 0; i < sizeof bytes; i++) bytes[i] = i % 128;
    while (poll(&(struct pollfd){client, POLLOUT, 0}, 1, MS(2)))
        if ((length = send(client, bytes + sent % 128, 50000, MSG_DONTWAIT)) > 0) sent += length;
    close(client);
    while ((length = read(server, bytes, 30000)) > 0) {
        wrong += bytes[0] != received % 128 || bytes[length - 1] != (received + length - 1) % 128;
        received += length;
    }
    SHOW(length);
    SHOW(sent > 0 && received == sent && !wrong);
}

static void wildcard_of_ipv6(void) {
    int listener = socket(AF_INET6, SOCK_STREAM, 0), client = tcp();
    struct sockaddr_in6 any = {.sin6_family = AF_INET6}, seen;
    SHOW(set(listener, IPPROTO_IPV6, IPV6_V6ONLY, 0) + bind(listener, AS_ANY(any)) + listen(listener, 5));
    SHOW(set(listener, IPPROTO_IPV6, IPV6_V6ONLY, 1));
    getsockname(listener, (struct sockaddr *)&any, &(socklen_t){sizeof any});
    struct sockaddr_in address = {AF_INET, any.sin6_port, {htonl(INADDR_LOOPBACK)}, {0}};
    SHOW(bind(client, AS_ANY(address)));
    SHOW(connect(client, AS_ANY(address)));
    SHOW(accept(listener, (struct sockaddr *)&seen, &(socklen_t){sizeof seen}) > 0);
    puts(inet_ntop(seen.sin6_family, &seen.sin6_addr, bytes, 99));
    seen.sin6_port = any.sin6_port;
    SHOW(connect(socket(AF_INET6, SOCK_STREAM, 0), AS_ANY(seen)));
    int strict = socket(AF_INET6, SOCK_STREAM, 0), other = tcp();
    address = place(other), any.sin6_port = address.sin_port;
    SHOW(set(strict, IPPROTO_IPV6, IPV6_V6ONLY, 1) + bind(strict, AS_ANY(any)) + listen(strict, 5));
    SHOW(connect(tcp(), AS_ANY(address)));
}

static void datagrams(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = place(server), own = place(client), seen;
    socklen_t size = sizeof seen;
    struct iovec parts[] = {{bytes, 2}, {bytes + 2, 2}};
    struct msghdr message = {.msg_name = &seen, .msg_namelen = size, .msg_iov = parts, .msg_iovlen = 2};
    SHOW(recvfrom(server, bytes, 99, MSG_DONTWAIT, (struct sockaddr *)&seen, &size));
    SHOW(sendto(client, "one", 3, 0, AS_ANY(address)) + sendto(client, "second", 6, 0, AS_ANY(address)));
    SHOW(sendto(client, bytes, 70000, 0, AS_ANY(address)));
    SHOW(recvfrom(server, bytes, 99, 0, (struct sockaddr *)&seen, &size) + (seen.sin_port == own.sin_port));
    SHOW(recvmsg(server, &message, 0) + !memcmp(bytes, "seco", 4));
    SHOW(message.msg_flags + message.msg_namelen);
    SHOW(sendmsg(server, &message, 0));
    SHOW(read(client, bytes, 99));
    SHOW(connect(client, AS_ANY(address)) + write(client, "third", 5));
    SHOW(recvfrom(server, bytes, 99, 0, (struct sockaddr *)&seen, &size));
    SHOW(listen(server, 5));
}

static void batches_and_control_messages(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = place(server), own = place(client), seen[3];
    struct iovec parts[] = {{bytes, 2}, {bytes, 5}, {bytes, 9}};
    struct mmsghdr sent[3], received[3];
    struct { struct cmsghdr head; struct in_pktinfo place; char rest[4]; } control;
    for (int i = 0; i < 3; i++) {
        sent[i].msg_hdr = (struct msghdr){&address, sizeof address, parts + i, 1, 0, 0, 0};
        received[i].msg_hdr = (struct msghdr){seen + i, sizeof address, parts + 2, 1, &control, i ? 0 : sizeof control, 0};
    }
    set(server, IPPROTO_IP, IP_PKTINFO, 1);
    SHOW(sendmmsg(client, sent, 2, 0) * 100 + sent[0].msg_len * 10 + sent[1].msg_len);
    rest(2);
    SHOW(recvmmsg(server, received, 3, MSG_WAITFORONE, 0));
    SHOW(received[1].msg_len * 10 + (seen[1].sin_port == own.sin_port));
    SHOW(received[0].msg_hdr.msg_controllen * 100 + control.head.cmsg_len);
    SHOW(control.head.cmsg_type * 10 + control.place.ipi_ifindex + ntohl(control.place.ipi_addr.s_addr) % 256);
    SHOW(received[0].msg_hdr.msg_flags * 100 + received[1].msg_hdr.msg_flags);
    SHOW(recvmmsg(server, received, 3, MSG_DONTWAIT, 0));
}

static void closed_port_of_udp(void) {
    int server = socket(AF_INET, SOCK_DGRAM, 0), client = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = place(server), seen;
    close(server);
    SHOW(sendto(client, "lost", 4, 0, AS_ANY(address)) + poll(&(struct pollfd){client, POLLIN, 0}, 1, MS(2)));
    SHOW(connect(client, AS_ANY(address)) + write(client, "x", 1));
    SHOW(recvfrom(client, bytes, 99, 0, (struct sockaddr *)&seen, &(socklen_t){sizeof seen}));
    SHOW(write(client, "x", 1));
    SHOW(read(client, bytes, 99));
    SHOW(write(client, "x", 1));
    SHOW(await(client, POLLIN) != 0);
    SHOW(option(client, SOL_SOCKET, SO_ERROR));
    SHOW(poll(&(struct pollfd){client, POLLIN, 0}, 1, 0));
}

static void address_for_a_stream(void) {
    int client, server;
    struct sockaddr_in other = {AF_INET, htons(9), {htonl(INADDR_LOOPBACK)}, {0}};
    connected(&client, &server);
    SHOW(sendto(client, "one", 3, 0, AS_ANY(other)));
    SHOW(sendmsg(client, &(struct msghdr){&other, sizeof other, &(struct iovec){"two", 3}, 1, 0, 0, 0}, 0));
    SHOW(recv(server, bytes, 6, MSG_WAITALL));
    SHOW(sendto(tcp(), "x", 1, MSG_NOSIGNAL, AS_ANY(other)));
}

// Sends a file to a child as an event loop does, with `sendfile` or through a pipe. The child then resets the connection.
static void send_pages(int is_spliced) {
    enum { SIZE = sizeof bytes };
    int client, server, ends[2], file = memfd_create("file", 0), status;
    for (size_t i = 0; i < SIZE; i++) bytes[i] = i % 127;
    if (write(file, bytes, SIZE) != SIZE || pipe(ends)) exit(1);
    connected(&client, &server);
    if (!fork()) {
        static char received[SIZE];
        int is_equal = recv(server, received, SIZE, MSG_WAITALL) == SIZE && !memcmp(received, bytes, SIZE);
        setsockopt(server, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
        _exit(is_equal);
    }
    close(server), fcntl(client, F_SETFL, O_NONBLOCK);
    off_t offset = 0;
    for (long sent = 0, length; sent < SIZE && await(client, POLLOUT) == POLLOUT; sent += length > 0 ? length : 0) {
        if (is_spliced && offset == sent) splice(file, &offset, ends[1], 0, SIZE, 0);
        length = is_spliced ? splice(ends[0], 0, client, 0, SIZE, 0) : sendfile(client, file, &offset, SIZE);
    }
    await(client, POLLIN);
    SHOW(read(client, bytes, 1));
    SHOW(close(client) + (wait(&status) > 0) + WEXITSTATUS(status));
}

static void whole_pages(void) { send_pages(0), send_pages(1); }

int main(int count, char **arguments) {
    (void)count, begin(arguments);
    CASE(creation_and_options), CASE(ports), CASE(connecting), CASE(blocking_accept), CASE(half_close), CASE(resets);
    CASE(back_pressure), CASE(wildcard_of_ipv6), CASE(datagrams), CASE(batches_and_control_messages);
    CASE(closed_port_of_udp), CASE(address_for_a_stream), CASE(whole_pages);
}

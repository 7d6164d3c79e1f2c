/*
 * The minimum cost of a partial resync: a plain copier of scattered blocks.
 *
 *     scattered_copy SOURCE TARGET BLOCKS
 *
 * BLOCKS is a file of 64-bit block numbers in host byte order. One process reads each block of
 * SOURCE and sends it over loopback TCP. A second process writes it to the same position in TARGET,
 * and finally calls fsync. The program prints the seconds from the first read until the end of the
 * fsync.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define BLOCK_BYTES 4096

struct message {
    uint64_t block;
    char data[BLOCK_BYTES];
};

static void check(int good, const char *what) {
    if (good) return;
    perror(what);
    exit(1);
}

static double seconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void send_blocks(int connection, int source, const char *list) {
    FILE *blocks = fopen(list, "r");
    check(blocks != NULL, list);
    struct message message;
    while (fread(&message.block, sizeof message.block, 1, blocks) == 1) {
        off_t offset = (off_t)(message.block * BLOCK_BYTES);
        check(pread(source, message.data, BLOCK_BYTES, offset) == BLOCK_BYTES, "pread");
        check(send(connection, &message, sizeof message, 0) == (ssize_t)sizeof message, "send");
    }
    fclose(blocks);
}

static void receive_blocks(int connection, int target) {
    struct message message;
    ssize_t got;
    while ((got = recv(connection, &message, sizeof message, MSG_WAITALL)) > 0) {
        check(got == (ssize_t)sizeof message, "recv");
        off_t offset = (off_t)(message.block * BLOCK_BYTES);
        check(pwrite(target, message.data, BLOCK_BYTES, offset) == BLOCK_BYTES, "pwrite");
    }
    check(got == 0, "recv");
    check(fsync(target) == 0, "fsync");
}

int main(int count, char **arguments) {
    if (count != 4) {
        fprintf(stderr, "usage: scattered_copy SOURCE TARGET BLOCKS\n");
        return 2;
    }
    int source = open(arguments[1], O_RDONLY);
    check(source >= 0, arguments[1]);
    int target = open(arguments[2], O_WRONLY);
    check(target >= 0, arguments[2]);

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    check(bind(listener, (struct sockaddr *)&address, size) == 0, "bind");
    check(listen(listener, 1) == 0, "listen");
    check(getsockname(listener, (struct sockaddr *)&address, &size) == 0, "getsockname");
    int sending = socket(AF_INET, SOCK_STREAM, 0);
    check(connect(sending, (struct sockaddr *)&address, size) == 0, "connect");
    int receiving = accept(listener, NULL, NULL);
    check(receiving >= 0, "accept");

    double began = seconds();
    pid_t sender = fork();
    check(sender >= 0, "fork");
    if (sender == 0) {
        send_blocks(sending, source, arguments[3]);
        return 0;
    }
    close(sending);
    receive_blocks(receiving, target);
    double ended = seconds();
    int status;
    check(waitpid(sender, &status, 0) == sender, "waitpid");
    if (status != 0) return 1;
    printf("%.6f\n", ended - began);
    return 0;
}

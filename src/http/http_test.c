#include "http/http.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "testing/test.h"

static int write_busy(void *, const struct http_request *r, FILE *to) {
    fputs(r->local ? "busy with you\n" : "busy\n", to);
    return 503;
}

static int check_login(void *, const struct http_request *r, struct str name, struct str password, FILE *to) {
    CHECK(!r->local);
    CHECK_TEXT(r->peer, "127.0.0.1");
    if (str_equal(name, STR("eve")) && str_equal(password, STR("a:b")))
        return 200;
    fprintf(to, "%s\n", name.len < 0 ? "who are you?" : "no");
    return 401;
}

static int write_fine(void *user, const struct http_request *r, FILE *to) {
    const int status = r->local ? 200 : http_log_in(r, check_login, user, to);
    if (status == 200)
        fprintf(to, "hello %s\n", (const char *)user);
    return status;
}

static const struct http_page pages[] = {{"/fine", "text/plain", write_fine, 0},
                                         {"/busy", "text/plain", write_busy, 0}};

static struct http *start(char address_out[32]) {
    struct http *h = NULL;
    const struct http_settings settings = {
        .address = "127.0.0.1:0", .pages = pages, .pages_count = 2, .user = (void *)(uintptr_t) "you"};
    CHECK_EQ(http_new(&settings, &h), ST_OK);
    snprintf(address_out, 32, "127.0.0.1:%d", http_port(h));
    return h;
}

/* Sends these bytes, and reads the answer until the server closes the connection. Static text. */
static const char *exchange(int port, const char *request) {
    static char answer[4096];
    struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    size_t used = 0;
    CHECK_EQ(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    CHECK_EQ(send(fd, request, strlen(request), 0), (ssize_t)strlen(request));
    for (ssize_t got; (got = recv(fd, answer + used, sizeof answer - 1 - used, 0)) > 0;)
        used += (size_t)got;
    answer[used] = '\0';
    close(fd);
    return answer;
}

TEST(a_page_is_served_with_its_status) {
    char address[32], body[64];
    struct http *h = start(address);
    CHECK_EQ(http_get(address, "/fine", body, sizeof body), 200);
    CHECK_TEXT(body, "hello you\n");
    CHECK_EQ(http_get(address, "/busy", body, sizeof body), 503);
    CHECK_TEXT(body, "busy with you\n");
    http_free(h);
}

TEST(an_unknown_path_gets_the_list_of_pages) {
    char address[32], body[128];
    struct http *h = start(address);
    CHECK_EQ(http_get(address, "/", body, sizeof body), 404);
    CHECK_TEXT(body, "This server has these pages:\n/fine\n/busy\n");
    http_free(h);
}

#define UNDER_A_NAME " HTTP/1.1\r\nHost: gateway.example\r\nConnection: close\r\n"

/* A web page in a browser on this machine has such a name, and so has a proxy. */
TEST(a_request_under_another_name_needs_a_login) {
    char address[32];
    struct http *h = start(address);
    const char *answer = exchange(http_port(h), "GET /fine" UNDER_A_NAME "\r\n");
    CHECK(strncmp(answer, "HTTP/1.1 401 ", 13) == 0 && strstr(answer, "who are you?") &&
          strstr(answer, "WWW-Authenticate: Basic realm="));
    answer = exchange(http_port(h), "GET /fine" UNDER_A_NAME "Authorization: Basic ZXZlOmE=\r\n\r\n");
    CHECK(strncmp(answer, "HTTP/1.1 401 ", 13) == 0 && strstr(answer, "\r\n\r\nno\n"));
    answer = exchange(http_port(h), "GET /fine" UNDER_A_NAME "Authorization: Basic ZXZlOmE6Yg==\r\n\r\n");
    CHECK(strncmp(answer, "HTTP/1.1 200 ", 13) == 0 && strstr(answer, "hello you"));
    http_free(h);
}

TEST(an_open_page_needs_no_login_and_knows_whether_its_reader_is_local) {
    char address[32];
    struct http *h = start(address);
    const char *answer = exchange(http_port(h), "GET /busy" UNDER_A_NAME "\r\n");
    CHECK(strncmp(answer, "HTTP/1.1 503 ", 13) == 0 && strstr(answer, "\r\n\r\nbusy\n"));
    http_free(h);
}

TEST(options_gets_the_status_of_a_page_and_nothing_else) {
    char address[32];
    struct http *h = start(address);
    CHECK(strstr(exchange(http_port(h), "OPTIONS /fine HTTP/1.0\r\n\r\n"), " 200 OK"));
    CHECK(strstr(exchange(http_port(h), "OPTIONS /busy HTTP/1.0\r\n\r\n"), " 503 Service"));
    CHECK(strstr(exchange(http_port(h), "OPTIONS /fine" UNDER_A_NAME "\r\n"), " 401 Unauthorized"));

    const char *other = exchange(http_port(h), "OPTIONS /other HTTP/1.0\r\n\r\n");
    CHECK(strstr(other, " 405 Method") && strstr(other, "Allow: GET, HEAD\r\n"));
    http_free(h);
}

TEST(get_and_head_are_answered_and_post_is_refused) {
    char address[32];
    struct http *h = start(address);
    const char *posted =
        exchange(http_port(h), "POST /fine HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n"
                               "Connection: close\r\n\r\nbody");
    CHECK(strncmp(posted, "HTTP/1.1 405", 12) == 0 && strstr(posted, "Allow: GET, HEAD"));
    const char *head = exchange(http_port(h), "HEAD /fine HTTP/1.0\r\n\r\n");
    CHECK(strncmp(head, "HTTP/1.", 7) == 0 && strstr(head, " 200 ") && !strstr(head, "hello"));
    CHECK(strstr(exchange(http_port(h), "GET /fine HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\n"
                                        "Connection: close\r\n\r\nbody"),
                 "hello you"));
    http_free(h);
}

TEST(what_is_not_http_ends_the_connection) {
    static char large[65536];
    char address[32], body[64];
    struct http *h = start(address);
    CHECK(!strstr(exchange(http_port(h), "nonsense\r\n\r\n"), "hello"));
    memset(large, 'x', sizeof large - 1);
    CHECK(!strstr(exchange(http_port(h), large), "hello"));
    CHECK_EQ(http_get(address, "/fine", body, sizeof body), 200);
    http_free(h);
}

TEST(a_client_that_sends_nothing_does_not_delay_others) {
    char address[32], body[64];
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct http *h = start(address);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    to.sin_port = htons((uint16_t)http_port(h));
    CHECK_EQ(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    CHECK_EQ(http_get(address, "/fine", body, sizeof body), 200);
    http_free(h);
    close(fd);
}

TEST(a_port_in_use_is_reported) {
    char address[32];
    struct http *h = start(address), *other = NULL;
    const struct http_settings settings = {.address = address, .pages = pages, .pages_count = 2};
    CHECK_EQ(http_new(&settings, &other), ST_IN_USE);
    http_free(h);
}

TEST(without_an_answer_the_reason_is_given) {
    char address[32], body[64];
    struct http *h = start(address);
    http_free(h);
    CHECK_EQ(http_get(address, "/fine", body, sizeof body), 0);
    CHECK_TEXT(body, "Connection refused");
}

TEST_OOM(a_start_without_memory_fails_cleanly) {
    struct http *h = NULL;
    const struct http_settings settings = {.address = "127.0.0.1:0", .pages = pages, .pages_count = 2};
    enum status st = http_new(&settings, &h);
    CHECK(st == ST_OK || st == ST_NO_MEMORY);
    http_free(h);
}

// No exception leaves this file. The functions return its message instead.
#include "config/toml.h"

#include <cstdio>
#include <cstring>
#include <exception>
#include <sstream>
#include <string>

#include <toml++/toml.h>

// The value as text. False: no setting has a value of this type.
static bool value_text(const toml::node &value, std::string &out) {
    if (const auto *text = value.as_string()) {
        out = text->get();
        return out.find('\0') == std::string::npos;
    }
    if (const auto *number = value.as_integer()) {
        out = std::to_string(number->get());
        return true;
    }
    if (const auto *truth = value.as_boolean()) {
        out = truth->get() ? "true" : "false";
        return true;
    }
    return false;
}

static int line_of(const toml::node &value) {
    return static_cast<int>(value.source().begin.line);
}

// Whether the line is `key = value`, with a value that begins like no text, list or table of TOML.
static bool lacks_quotes(const std::string &line, size_t error_column) {
    const size_t equals = line.find('=');
    const size_t value = equals == std::string::npos ? equals : line.find_first_not_of(" \t\r", equals + 1);
    return value != std::string::npos && error_column > value && !std::strchr("\"'[{#=", line[value]);
}

// The description of toml++ quotes the input, so a line with a password gets a fixed text.
static std::string cause_of(const toml::parse_error &e, const char *content) {
    std::istringstream lines(content);
    std::string line;
    for (unsigned i = 0; i < e.source().begin.line; i++)
        std::getline(lines, line);

    if (strcasestr(line.c_str(), "passw"))
        return "the line is not TOML; write a password once, in UTF-8 and in quotes: key = 'text'";

    // A repeated key is reported at its value, too.
    const std::string description(e.description());
    if (lacks_quotes(line, e.source().begin.column) && description.find("redefine") == std::string::npos)
        return "put the value in quotes: key = \"...\"";
    return description;
}

// Parse the file and call read(table). An exception becomes the error text.
template <typename Read>
static int file_read(const char *path, const char *content, char *error, size_t error_bytes, Read read) {
    try {
        read(toml::parse(std::string_view(content)));
        return 0;
    } catch (const toml::parse_error &e) {
        const auto line = static_cast<unsigned>(e.source().begin.line);
        const std::string what = cause_of(e, content);
        if (line > 0)
            std::snprintf(error, error_bytes, "%s, line %u: %s", path, line, what.c_str());
        else
            std::snprintf(error, error_bytes, "%s: %s", path, what.c_str());
    } catch (const std::exception &e) {
        std::snprintf(error, error_bytes, "%s: %s", path, e.what());
    }
    return -1;
}

extern "C" int toml_read(const char *path, const char *content, toml_key_fn *each, void *user, char *error, size_t error_bytes) {
    return file_read(path, content, error, error_bytes, [&](const toml::table &table) {
        for (const auto &[key, value] : table) {
            std::string text;
            const bool known_type = value_text(value, text);
            each(user, std::string(key.str()).c_str(), known_type ? text.c_str() : nullptr, line_of(value));
        }
    });
}

static void rows_of(const toml::table &table, const char *topic, toml_row_fn *each, void *user) {
    for (const auto &[key, value] : table) {
        if (!topic && key.str() == "topics" && value.is_table())
            continue;
        const auto *text = value.as_string();
        const bool whole = text && text->get().find('\0') == std::string::npos;
        each(user, topic, std::string(key.str()).c_str(), whole ? text->get().c_str() : nullptr, line_of(value));
    }
}

extern "C" int toml_read_topics(const char *path, const char *content, toml_row_fn *each, void *user, char *error,
                                size_t error_bytes) {
    return file_read(path, content, error, error_bytes, [&](const toml::table &table) {
        const auto *topics = table["topics"].as_table();
        rows_of(table, nullptr, each, user);
        if (!topics)
            return;
        for (const auto &[name, value] : *topics) {
            const std::string topic(name.str());
            if (const auto *rows = value.as_table())
                rows_of(*rows, topic.c_str(), each, user);
            else
                each(user, nullptr, topic.c_str(), nullptr, line_of(value));
        }
    });
}
